"""The exports of a run for other tools, such as Perfetto, Graphviz and spreadsheets."""
