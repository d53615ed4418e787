"""What peers agree on, without their messages: the ledger, and the rules for its blocks."""
