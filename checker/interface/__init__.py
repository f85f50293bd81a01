"""The interfaces of a checker and of a model, which stock ones and users' own implement alike."""
