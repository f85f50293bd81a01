"""Turn the text of EDN files and journals into values, without interpreting them."""
