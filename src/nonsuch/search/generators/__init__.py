"""Generated code: SHA-256 traced for a layout, and written for processors, GPUs and browsers."""
