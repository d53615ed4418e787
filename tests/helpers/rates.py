"""Hash rates as people read them. The terminal and the page are tested against this table."""

RATES = {
    0: "0 H/s",
    0.02: "0.02 H/s",
    0.346: "0.35 H/s",
    9.97: "9.97 H/s",
    20: "20 H/s",
    20.4: "20.4 H/s",
    999.4: "999 H/s",
    999.5: "1.00 kH/s",
    9_996: "10.0 kH/s",
    99_960: "100 kH/s",
    999_999: "1.00 MH/s",
    53.14e6: "53.1 MH/s",
    2.5e9: "2.50 GH/s",
    1.2e12: "1.20 TH/s",  # A Bitaxe.
    234e12: "234 TH/s",
    15e15: "15.0 PH/s",
    850e18: "850 EH/s",
    1.1e21: "1100 EH/s",
}
