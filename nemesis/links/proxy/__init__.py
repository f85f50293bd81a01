"""The proxies on loopback that carry each link by default, and cut, delay or drop its traffic."""
