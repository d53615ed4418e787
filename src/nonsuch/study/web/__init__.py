"""The dashboard of a study: its plot, and the blocks of a chosen run."""
