"""The web pages of ``hearsay serve``, and the page that summarizes a campaign."""
