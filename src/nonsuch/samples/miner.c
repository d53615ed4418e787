/* Mines in a contest: cc -O2 miner.c -lcrypto -o miner && ./miner HOST PORT CODE */
#include <netdb.h>
#include <openssl/sha.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int zero_bits(const unsigned char *hash) {
    int bits = 0;
    while (bits < 256 && !(hash[bits / 8] >> (7 - bits % 8) & 1)) bits++;
    return bits;
}

/* Mines until the connection ends. Between two tries, it waits for `rest` milliseconds. */
static void play(int server, FILE *lines, const char *code, int rest) {
    static long nonce = 0;
    char line[300], first[100] = "", name[100] = "", text[300];
    unsigned char hash[32];
    int bits = 0;
    setvbuf(lines, NULL, _IONBF, 0); /* so that poll knows whether there is a line */
    dprintf(server, "HELLO %s\n", code);
    for (;;) {
        struct pollfd news = {server, POLLIN, 0};
        while (!*first || poll(&news, 1, 0) > 0) { /* without work, wait for a line */
            if (!fgets(line, sizeof line, lines)) return;
            printf("< %s", line);
            if (!strncmp(line, "NO", 2) && !*name) exit(1); /* HELLO was refused */
            sscanf(line, "OK task %*s %99s", name);
            sscanf(line, "WORK %99s %d", first, &bits);
            if (!strncmp(line, "NO pause", 8) || !strncmp(line, "NO end", 6)) *first = 0;
        }
        int length = sprintf(text, "%s %s %ld", first, name, nonce++);
        SHA256((unsigned char *)text, length, hash);
        if (zero_bits(hash) >= bits) {
            dprintf(server, "BLOCK %s\n", text);
            *first = 0;
        }
        if (rest > 0) poll(NULL, 0, rest);
    }
}

int main(int count, char **words) {
    struct addrinfo *place, wanted = {.ai_socktype = SOCK_STREAM};
    if (count < 4 || getaddrinfo(words[1], words[2], &wanted, &place)) {
        puts("run it as ./miner HOST PORT CODE, with the address of the contest");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGPIPE, SIG_IGN); /* or a lost connection would end the program */
    for (;;) {
        int server = socket(place->ai_family, SOCK_STREAM, 0);
        FILE *lines = fdopen(server, "r");
        if (!connect(server, place->ai_addr, place->ai_addrlen))
            play(server, lines, words[3], count > 4 ? 1000 * atof(words[4]) : 0);
        fclose(lines);
        puts("no connection; trying again in 2 s");
        sleep(2);
    }
}
