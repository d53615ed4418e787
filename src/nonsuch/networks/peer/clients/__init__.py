"""The logic of clients and wallets, without sockets; `submitting/` and `cli/` run it."""
