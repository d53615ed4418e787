"""What the writers of LLVM IR share: its text, its vectors, and the compiler."""
