/* An interpreter for a small part of PTX, written from NVIDIA's "Parallel Thread Execution ISA".
 *
 * It runs one thread at a time. It refuses each instruction that it does not know, and each access
 * outside of an allocation. `ptxas` checks the syntax and the types, in test_ptx.py.
 */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAMES_MAX 64
#define PARAMETERS_MAX 8
#define POISON 0xA5 /* What memory and registers have before they are written. */

/* The name of each instruction in C, and in PTX. */
#define INSTRUCTIONS(X)                                                                            \
    X(RET, "ret") X(BRA, "bra") X(MOV_B32, "mov.b32") X(MOV_U32, "mov.u32") X(MOV_B64, "mov.b64")  \
    X(ADD, "add.u32") X(ADD_64, "add.u64") X(SUB, "sub.u32") X(DIV, "div.u32") X(REM, "rem.u32")   \
    X(AND, "and.b32") X(OR, "or.b32") X(XOR, "xor.b32") X(LOP3, "lop3.b32") X(PRMT, "prmt.b32")    \
    X(SHR, "shr.u32") X(SHF, "shf.r.wrap.b32") X(MUL_HI, "mul.hi.u32") X(MAD, "mad.lo.u32")        \
    X(MAD_WIDE, "mad.wide.u32") X(MAD_CC, "mad.lo.cc.u32") X(MADC_HI, "madc.hi.u32")               \
    X(GE, "setp.ge.u32") X(LE, "setp.le.u32") X(LT, "setp.lt.u32") X(PARAM, "ld.param.u32")        \
    X(PARAM_64, "ld.param.u64") X(CONST, "ld.const.u32") X(LOAD, "ld.global.nc.u32")               \
    X(STORE, "st.global.u32") X(ATOM, "atom.global.add.u32")                                       \
    X(LOAD_SHARED, "ld.volatile.shared.u32") X(STORE_SHARED, "st.volatile.shared.u32")
#define C_NAME(name, text) name,
#define PTX_NAME(name, text) text,
enum { INSTRUCTIONS(C_NAME) OPCODES };
static const char *const OPCODE_NAMES[] = {INSTRUCTIONS(PTX_NAME)};

/* The value of an operand is that of a register plus a number. Register 0 is always zero. */
typedef struct { uint32_t reg; uint64_t number; } Operand;

typedef struct {
    int opcode, guard, is_negated, unpacks;
    Operand operands[5];
} Instruction;

typedef struct {
    char entry[32], names[NAMES_MAX][32];
    int name_count, label_at[NAMES_MAX];
    int parameter_count, parameter_names[PARAMETERS_MAX], parameter_sizes[PARAMETERS_MAX];
    uint32_t constants[32], constant_count, shared_bytes, threads_max, registers, length;
    Instruction *code;
} Module;

/* The host's address of a word of global memory, or NULL. */
static uint32_t *global_word(uint64_t address);

/* Registers without a number, labels and variables share one table. A variable's address is 0. */
static int named(Module *module, const char *name) {
    for (int index = 1; index <= module->name_count; index++)
        if (!strcmp(module->names[index], name)) return index;
    if (module->name_count == NAMES_MAX - 1) abort();
    snprintf(module->names[++module->name_count], sizeof *module->names, "%s", name);
    return module->name_count;
}

static Operand parse_operand(Module *module, char *word) {
    Operand operand = {0};
    char *plus = strchr(word, '+');
    if (plus) *plus = 0, operand.number = strtoull(plus + 1, NULL, 0);
    if (*word >= '0' && *word <= '9') operand.number = strtoull(word, NULL, 0);
    else if (sscanf(word, "%%r%u", &operand.reg) == 1) operand.reg += NAMES_MAX;
    else operand.reg = named(module, word);
    return operand;
}

static int parse_statement(Module *module, char *text) {
    static const char *const SEPARATORS = " \n,[]{}";
    Instruction instruction = {.unpacks = strstr(text, "mov.b64 {") != NULL};
    char *rest, *word = strtok_r(text, SEPARATORS, &rest);
    for (; word && word[strlen(word) - 1] == ':'; word = strtok_r(NULL, SEPARATORS, &rest)) {
        word[strlen(word) - 1] = 0;
        module->label_at[named(module, word)] = module->length;
    }
    if (!word || *word == '.') return 1;
    if (*word == '@') {
        instruction.is_negated = word[1] == '!';
        instruction.guard = named(module, word + 1 + instruction.is_negated);
        word = strtok_r(NULL, SEPARATORS, &rest);
    }
    while (strcmp(word, OPCODE_NAMES[instruction.opcode]))
        if (++instruction.opcode == OPCODES) return fprintf(stderr, "unknown: %s\n", word), 0;
    for (int count = 0; (word = strtok_r(NULL, SEPARATORS, &rest)); count++) {
        if (count == 5) return 0;
        instruction.operands[count] = parse_operand(module, word);
        if (instruction.operands[count].reg >= module->registers) return 0;
    }
    module->code[module->length++] = instruction;
    return 1;
}

static uint32_t number_after(const char *text, const char *first, const char *then) {
    const char *at = strstr(text, first);
    return at ? strtoul(strstr(at, then) + strlen(then), NULL, 0) : 0;
}

/* Returns whether the text is a module with one kernel. It changes the text. */
static int parse_module(Module *module, char *text) {
    char *entry = strstr(text, ".entry "), *at, *rest, name[32];
    if (!entry || sscanf(entry, ".entry %31[a-z_]", module->entry) != 1) return 0;
    if ((at = strstr(text, ".const ")) && at < entry)
        for (at = strchr(at, '{'); *at != '}' && module->constant_count < 32;)
            module->constants[module->constant_count++] = strtoul(at + 1, &at, 0);
    char *body = strchr(entry, '{');
    for (at = entry; (at = strstr(at + 1, ".param .u")) && at < body;) {
        int bits, index = module->parameter_count++;
        if (index == PARAMETERS_MAX || sscanf(at, ".param .u%d %31[a-z_]", &bits, name) != 2) return 0;
        module->parameter_names[index] = named(module, name);
        module->parameter_sizes[index] = bits / 8;
    }
    module->shared_bytes = number_after(body, ".shared ", "[");
    module->threads_max = number_after(entry, ".maxntid", " ");
    module->registers = NAMES_MAX + number_after(body, ".reg ", "%r<");
    size_t statements = 1;
    for (at = body; (at = strchr(at + 1, ';'));) statements++;
    module->code = calloc(statements, sizeof *module->code);
    for (at = strtok_r(body, ";", &rest); at; at = strtok_r(NULL, ";", &rest))
        if (!parse_statement(module, at)) return 0;
    named(module, "%ctaid.x"), named(module, "%tid.x"); /* Threads must not change the table. */
    return 1;
}

static uint32_t logic(uint32_t a, uint32_t b, uint32_t c, uint32_t table) {
    uint32_t result = 0;
    for (int row = 0; row < 8; row++)
        if (table >> row & 1) result |= (row & 4 ? a : ~a) & (row & 2 ? b : ~b) & (row & 1 ? c : ~c);
    return result;
}

static uint32_t permute(uint64_t bytes, uint32_t selectors) {
    uint32_t result = 0;
    for (int byte = 0; byte < 4; byte++)
        result |= (bytes >> 8 * (selectors >> 4 * byte & 7) & 255) << 8 * byte;
    return result;
}

/* Run one thread. `error` is added to each rotation. Returns 0 for an illegal address. */
static int run_thread(const Module *module, uint64_t *registers, char *shared, uint32_t error) {
    uint64_t carry = 0;
    for (uint32_t next = 0; next < module->length;) {
        const Instruction *now = &module->code[next++];
        if (now->guard && (registers[now->guard] != 0) == now->is_negated) continue;
#define VALUE(index) (registers[now->operands[index].reg] + now->operands[index].number)
        uint64_t *result = &registers[now->operands[0].reg], wide = VALUE(1);
        uint32_t a = wide, b = VALUE(2), c = VALUE(3), *word;
        switch (now->opcode) {
        case RET: return 1;
        case BRA: next = module->label_at[now->operands[0].reg]; break;
        case MOV_B32: case MOV_U32: case PARAM: *result = a; break;
        case PARAM_64: *result = wide; break;
        case MOV_B64:
            if (now->unpacks) registers[now->operands[1].reg] = VALUE(2) >> 32, *result = b;
            else *result = (uint64_t)b << 32 | a;
            break;
        case ADD: *result = a + b; break;
        case ADD_64: *result = wide + VALUE(2); break;
        case SUB: *result = a - b; break;
        case DIV: *result = a / b; break;
        case REM: *result = a % b; break;
        case AND: *result = a & b; break;
        case OR: *result = a | b; break;
        case XOR: *result = a ^ b; break;
        case LOP3: *result = logic(a, b, c, VALUE(4)); break;
        case PRMT: *result = permute((uint64_t)b << 32 | a, c); break;
        case SHR: *result = b < 32 ? a >> b : 0; break;
        case SHF: *result = (uint32_t)(((uint64_t)b << 32 | a) >> (c & 31)) + error; break;
        case MUL_HI: *result = (uint64_t)a * b >> 32; break;
        case MAD: *result = a * b + c; break;
        case MAD_WIDE: *result = (uint64_t)a * b + VALUE(3); break;
        case MAD_CC: carry = ((uint64_t)(a * b) + c) >> 32, *result = a * b + c; break;
        case MADC_HI: *result = (uint32_t)(((uint64_t)a * b >> 32) + c + carry); break;
        case GE: *result = a >= b; break;
        case LE: *result = a <= b; break;
        case LT: *result = a < b; break;
        case CONST:
            if (a % 4 || a / 4 >= module->constant_count) return 0;
            *result = module->constants[a / 4];
            break;
        case LOAD: case ATOM:
            if (!(word = global_word(wide))) return 0;
            *result = now->opcode == LOAD ? *word : __atomic_fetch_add(word, b, __ATOMIC_RELAXED);
            break;
        case STORE:
            if (!(word = global_word(VALUE(0)))) return 0;
            *word = a;
            break;
        case LOAD_SHARED:
            if (a % 4 || wide + 4 > module->shared_bytes) return 0;
            *result = *(uint32_t *)(shared + a);
            break;
        case STORE_SHARED:
            if (VALUE(0) % 4 || VALUE(0) + 4 > module->shared_bytes) return 0;
            word = (uint32_t *)(shared + VALUE(0));
            /* A card runs the threads together. Without a barrier, they must not disagree. */
            if (*word != POISON * 0x01010101u && *word != a) return 0;
            *word = a;
            break;
        }
    }
    return 1;
}

static int run_grid(Module *module, const uint64_t *arguments, uint32_t blocks, uint32_t threads,
                    uint32_t error) {
    uint64_t *registers = malloc(module->registers * sizeof *registers);
    char *shared = malloc(module->shared_bytes + 1);
    int is_legal = 1;
    for (uint32_t number = 0; is_legal && number < blocks * threads; number++) {
        if (number % threads == 0) memset(shared, POISON, module->shared_bytes);
        memset(registers, POISON, module->registers * sizeof *registers);
        for (int index = 0; index <= module->name_count; index++)
            if (module->names[index][0] != '%') registers[index] = 0;
        for (int index = 0; index < module->parameter_count; index++)
            registers[module->parameter_names[index]] = arguments[index];
        registers[named(module, "%ctaid.x")] = number / threads;
        registers[named(module, "%tid.x")] = number % threads;
        is_legal = run_thread(module, registers, shared, error);
    }
    free(registers), free(shared);
    return is_legal;
}
