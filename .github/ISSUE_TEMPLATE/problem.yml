name: A problem
description: Nonsuch gives a wrong result, fails, or is hard to understand.
body:
  - type: markdown
    attributes:
      value: |
        If an attacker could use the problem, report it in private: see the **Security** tab.
        Remove tokens, keys and passwords from everything that you paste.
  - type: textarea
    id: commands
    attributes:
      label: What did you type, and what was printed?
      description: The whole commands or the program, and their output.
      render: text
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What did you expect?
    validations:
      required: true
  - type: textarea
    id: info
    attributes:
      label: The output of `nonsuch info`
      description: In a checkout, type `python3 dev.py run info`. If it fails, paste the error.
      render: text
    validations:
      required: true
  - type: input
    id: others
    attributes:
      label: Other programs that take part
      description: A miner's firmware, a Bitcoin node or a browser, with its version.
      placeholder: ESP-Miner 2.14.2, Bitcoin Core 29.0
