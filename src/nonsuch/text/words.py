"""Numbers as people read them: with a noun, a unit, or commas between thousands."""

_RATE_UNITS = ((1e9, "GH/s"), (1e6, "MH/s"), (1e3, "kH/s"))


def plural(count: int, noun: str) -> str:
    """`1 lease`, `2 leases`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def format_rate(hashes_per_second: float) -> str:
    """A hash rate with its unit: `53.1 MH/s`, `20 H/s`, `0.35 H/s`."""
    for size, unit in _RATE_UNITS:
        if hashes_per_second >= size:
            return f"{hashes_per_second / size:.1f} {unit}"
    if hashes_per_second < 10:
        return f"{round(hashes_per_second, 2):.2g} H/s"
    return f"{hashes_per_second:.0f} H/s"


def format_count(count: int) -> str:
    """A whole number with commas between thousands: `1,000,000`."""
    return f"{count:,}"


def format_hashes(count: int) -> str:
    """`1 hash`, `1,000 hashes`."""
    return "1 hash" if count == 1 else f"{count:,} hashes"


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
