"""The codecs, which translate other tools' entries into calls; each covers one kind of test."""
