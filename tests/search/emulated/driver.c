/* Calls `run` of program.h, which emulators.py writes. `show` prints K, hex digits and a dot. */
#ifdef BARE_METAL
static void put(char letter) { __asm__ volatile("outb %0, $0xe9" ::"a"(letter)); }
#else
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
static void put(char letter) { putchar(letter); }
#endif

static void show(long address, long size) {
    put('K');
    for (unsigned char *byte = (void *)address; size--; byte++) {
        put("0123456789abcdef"[*byte >> 4]);
        put("0123456789abcdef"[*byte & 15]);
    }
    put('.');
    put('\n');
}

#include "program.h"

#ifdef BARE_METAL
__attribute__((section(".start"))) void start(void) { run(); }
#else
int main(int count, char **arguments) {
    int file = open(arguments[1], O_RDONLY);
    int flags = MAP_PRIVATE | MAP_FIXED;
    if (mmap((void *)MEMORY, MEMORY_SIZE, PROT_READ | PROT_WRITE, flags, file, 0) == MAP_FAILED)
        return 1;
    run();
    return 0;
}
#endif
