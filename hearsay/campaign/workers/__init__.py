"""The jobs of a campaign, and the local processes or Dask workers that perform them."""
