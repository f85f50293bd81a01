"""Operations as arrays and tables, for fast checkers, statistics and exports."""
