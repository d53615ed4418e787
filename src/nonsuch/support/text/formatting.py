"""Numbers as people read them: with a noun, a unit, or commas between thousands."""

_PREFIXES = ("", "k", "M", "G", "T", "P", "E")


def plural(count: int, noun: str) -> str:
    """`1 lease`, `2 leases`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def format_rate(hashes_per_second: float) -> str:
    """A hash rate with three digits and its unit: `53.1 MH/s`, `1.20 TH/s`, `20 H/s`.

    The page shows these texts beside its own, so `web/page/format.js` has the same rule.
    """
    value, step = hashes_per_second, 0
    while value >= 999.5 and step < len(_PREFIXES) - 1:
        value, step = value / 1000, step + 1
    is_whole = step == 0 and value % 1 == 0
    decimals = 0 if is_whole or value >= 99.95 else 1 if value >= 9.995 else 2
    return f"{value:.{decimals}f} {_PREFIXES[step]}H/s"


def format_count(count: int) -> str:
    """A whole number with commas between thousands: `1,000,000`."""
    return f"{count:,}"


def format_hashes(count: int) -> str:
    """`1 hash`, `1,000 hashes`."""
    return "1 hash" if count == 1 else f"{count:,} hashes"


def format_characters(characters: str) -> str:
    """A nonce's characters. If some cannot be seen, they are in quotes, as Python writes them."""
    return characters if all("!" <= char <= "~" for char in characters) else ascii(characters)


def format_part(done: int, total: int, decimals: int = 1) -> str:
    """How much is done: `99.9%`. It is rounded down, so that only the whole is 100%."""
    steps = 10 ** (2 + decimals)
    return f"{steps * done // max(1, total) / steps:.{decimals}%}"


def format_duration(seconds: float) -> str:
    """A duration: `0.3 s`, `4 min 10 s`, `3 h 20 min`, `1 day`, `2,000 years`.

    A larger unit begins where the smaller one would be rounded up to it: never `60.0 s`.
    """
    if seconds < 59.95:
        return f"{seconds:.1f} s"
    if seconds < 3599.5:
        return "{} min {} s".format(*divmod(round(seconds), 60))
    if seconds < 86400 - 30:
        return "{} h {} min".format(*divmod(round(seconds / 60), 60))
    if seconds < 86400 * 729.5:
        return plural(round(seconds / 86400), "day")
    return f"{seconds / (86400 * 365.25):,.0f} years"


def format_age(seconds: float) -> str:
    """A duration in its largest whole unit, for a narrow column: `59 s`, `4 min`, `2 days`."""
    if seconds < 3600:
        return f"{seconds // 60:.0f} min" if seconds >= 60 else f"{seconds // 1:.0f} s"
    return f"{seconds // 3600:.0f} h" if seconds < 2 * 86400 else f"{seconds // 86400:.0f} days"
