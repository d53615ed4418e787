"""How the threads of one search divide a short range."""

from nonsuch import Lowest
from nonsuch.search import searcher
from nonsuch.work.presets import plain


def test_no_thread_takes_the_rest_of_a_short_shard(monkeypatch):
    # Then the range is shorter than one usual stripe, on any machine.
    monkeypatch.setattr(searcher, "STRIPE_SECONDS", 1000.0)
    monkeypatch.setattr(searcher, "STRIPE_SECONDS_MIN", 0.0)
    nonces, lengths = range(10**7, 10**7 + 2_000_000), []

    class Watched(searcher.Searcher):
        def _search_stripe(self, stripe, scanner):
            lengths.append(stripe.stop - stripe.start)
            super()._search_stripe(stripe, scanner)

    search = Watched(plain(b"hello"), nonces, Lowest(), threads=4)
    search.load_code()
    assert list(search.run().covered) == [nonces]
    assert max(lengths) <= len(nonces) / 4
