/* Reads shares as test_sharehash.py writes them, and writes their hashes. */

#include <stdint.h>
#include <stdio.h>

void hash_share(char *digest, char *header, char *coinbase, int64_t blocks, char *branches,
                int64_t count);

int main(void) {
    static char digest[32], header[128], coinbase[255 * 64], branches[255 * 32];
    for (int blocks; (blocks = getchar()) != EOF;) {
        int count = getchar();
        fread(header, sizeof header, 1, stdin);
        fread(coinbase, 64, blocks, stdin);
        fread(branches, 32, count, stdin);
        hash_share(digest, header, coinbase, blocks, branches, count);
        fwrite(digest, sizeof digest, 1, stdout);
    }
    return 0;
}
