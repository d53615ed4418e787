/* A model of NVIDIA's driver, written from cuda.h, against which it is compiled.
 *
 * It is as strict as the header allows: a stream does nothing until a thread waits for it, each
 * thread needs a current context, and an error of a kernel stays. Variables:
 *
 *   MODEL_CARDS    such as "H200:9,K80:3": the name and the major compute capability of each card
 *   MODEL_VERSION  such as 13000
 *   MODEL_MODE     the compute mode of all cards
 *   MODEL_LOG      a file that gets a line for each module, allocation and launch
 *   MODEL_FAULT    a function, and what it does once the file FAULT_BEGINS exists: the number of an
 *                  error, "hang", or for cuLaunchKernel "wrong"
 */
#include <cuda.h>
#include <pthread.h>
#include <unistd.h>

#include "interpreter.h"

#define CARDS_MAX 8
#define ALLOCATIONS_MAX 4096
#define QUEUED_MAX 16

struct CUctx_st { char name[64]; int number, major; unsigned flags; };
struct CUmod_st { Module module; };

/* A copy if it has no `kernel`. */
typedef struct {
    void *to, *from, *staged;
    size_t size;
    Module *kernel;
    uint64_t arguments[PARAMETERS_MAX];
    uint32_t blocks, threads, error;
} Work;

static struct CUctx_st cards[CARDS_MAX];
static int card_count;
static CUresult lasting_error;
static struct { char *bytes; size_t size; } allocations[ALLOCATIONS_MAX];
static pthread_mutex_t allocating = PTHREAD_MUTEX_INITIALIZER;
static __thread CUcontext current;
static __thread Work queue[QUEUED_MAX];
static __thread int queued;

static const char *variable(const char *name, const char *usual) {
    return getenv(name) ? getenv(name) : usual;
}

static void note(const char *event) {
    FILE *log = fopen(variable("MODEL_LOG", "/dev/null"), "a");
    if (log) fprintf(log, "%s %d\n", event, current ? current->number : -1), fclose(log);
}

/* What this function should do wrong now, or "". */
static const char *fault_of(const char *function) {
    const char *fault = variable("MODEL_FAULT", "");
    size_t length = strlen(function);
    if (strncmp(fault, function, length) || fault[length] != ' ') return "";
    return access(variable("FAULT_BEGINS", ""), F_OK) ? "" : fault + length + 1;
}

static CUresult failure(const char *function) {
    const char *fault = fault_of(function);
    if (!strcmp(fault, "hang"))
        for (note("hang");;) pause();
    return atoi(fault);
}

#define REQUIRE(condition, error) if (!(condition)) return CUDA_ERROR_##error
#define MAY_FAIL() for (CUresult error = failure(__func__); error;) return error
#define NEEDS_CARD(device)                                                                         \
    MAY_FAIL();                                                                                    \
    REQUIRE(card_count, NOT_INITIALIZED);                                                          \
    REQUIRE(device >= 0 && device < card_count, INVALID_DEVICE)
#define NEEDS_CONTEXT()                                                                            \
    MAY_FAIL();                                                                                    \
    REQUIRE(current, INVALID_CONTEXT);                                                             \
    if (lasting_error) return lasting_error
#define NEEDS_STREAM(stream)                                                                       \
    NEEDS_CONTEXT();                                                                               \
    REQUIRE(stream == CU_STREAM_PER_THREAD, INVALID_HANDLE);                                       \
    REQUIRE(queued < QUEUED_MAX, OUT_OF_MEMORY)

CUresult cuGetErrorString(CUresult error, const char **text) {
    switch (error) {
    case CUDA_ERROR_NO_DEVICE: *text = "no CUDA-capable device is detected"; break;
    case CUDA_ERROR_ILLEGAL_ADDRESS: *text = "an illegal memory access was encountered"; break;
    case CUDA_ERROR_LAUNCH_FAILED: *text = "unspecified launch failure"; break;
    default: *text = NULL; return CUDA_ERROR_INVALID_VALUE;
    }
    return CUDA_SUCCESS;
}

CUresult cuDriverGetVersion(int *version) {
    *version = atoi(variable("MODEL_VERSION", "13000"));
    return CUDA_SUCCESS;
}

CUresult cuInit(unsigned int flags) {
    MAY_FAIL();
    REQUIRE(!flags, INVALID_VALUE);
    if (card_count) return CUDA_SUCCESS;
    const char *list = variable("MODEL_CARDS", "");
    const char *visible = variable("CUDA_VISIBLE_DEVICES", "0,1,2,3,4,5,6,7");
    for (int number = 0, length; *list && number < CARDS_MAX; number++, list += length) {
        CUcontext card = &cards[card_count];
        list += *list == ',';
        REQUIRE(sscanf(list, "%63[^:]:%d%n", card->name, &card->major, &length) == 2, UNKNOWN);
        card->number = number;
        card_count += strchr(visible, '0' + number) != NULL;
    }
    REQUIRE(card_count, NO_DEVICE);
    return CUDA_SUCCESS;
}

CUresult cuDeviceGetCount(int *count) {
    NEEDS_CARD(0);
    *count = card_count;
    return CUDA_SUCCESS;
}

CUresult cuDeviceGet(CUdevice *device, int ordinal) {
    NEEDS_CARD(ordinal);
    *device = ordinal;
    return CUDA_SUCCESS;
}

CUresult cuDeviceGetName(char *name, int length, CUdevice device) {
    NEEDS_CARD(device);
    snprintf(name, length, "%s", cards[device].name);
    return CUDA_SUCCESS;
}

CUresult cuDeviceGetAttribute(int *value, CUdevice_attribute attribute, CUdevice device) {
    NEEDS_CARD(device);
    switch (attribute) {
    case CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR: *value = cards[device].major; break;
    case CU_DEVICE_ATTRIBUTE_COMPUTE_MODE: *value = atoi(variable("MODEL_MODE", "0")); break;
    case CU_DEVICE_ATTRIBUTE_MULTIPROCESSOR_COUNT: *value = 1; break;
    case CU_DEVICE_ATTRIBUTE_CLOCK_RATE: *value = 1000000; break;
    default: return CUDA_ERROR_INVALID_VALUE;
    }
    return CUDA_SUCCESS;
}

CUresult cuDevicePrimaryCtxSetFlags(CUdevice device, unsigned int flags) {
    NEEDS_CARD(device);
    cards[device].flags = flags;
    return CUDA_SUCCESS;
}

CUresult cuDevicePrimaryCtxRetain(CUcontext *context, CUdevice device) {
    NEEDS_CARD(device);
    REQUIRE(atoi(variable("MODEL_MODE", "0")) != CU_COMPUTEMODE_PROHIBITED, UNKNOWN);
    *context = &cards[device];
    return CUDA_SUCCESS;
}

CUresult cuCtxSetCurrent(CUcontext context) {
    REQUIRE(context >= cards && context < cards + card_count, INVALID_CONTEXT);
    current = context;
    return CUDA_SUCCESS;
}

CUresult cuModuleLoadData(CUmodule *module, const void *image) {
    NEEDS_CONTEXT();
    REQUIRE(number_after(image, ".target", "sm_") / 10 <= (unsigned)current->major, INVALID_PTX);
    char *text = strdup(image);
    *module = calloc(1, sizeof **module);
    int is_valid = parse_module(&(*module)->module, text);
    free(text);
    REQUIRE(is_valid, INVALID_PTX);
    return note("load"), CUDA_SUCCESS;
}

CUresult cuModuleGetFunction(CUfunction *function, CUmodule module, const char *name) {
    NEEDS_CONTEXT();
    REQUIRE(!strcmp(name, module->module.entry), NOT_FOUND);
    *function = (CUfunction)&module->module;
    return CUDA_SUCCESS;
}

CUresult cuModuleUnload(CUmodule module) {
    NEEDS_CONTEXT();
    free(module->module.code);
    module->module.code = NULL;
    return note("unload"), CUDA_SUCCESS;
}

/* The high half of an address is the number of its allocation, so 32 bits are too few for it. */
static void *host_bytes(CUdeviceptr address, size_t size) {
    size_t number = address >> 32, offset = (uint32_t)address;
    int is_inside = number < ALLOCATIONS_MAX && offset + size <= allocations[number].size;
    return is_inside ? allocations[number].bytes + offset : NULL;
}

static uint32_t *global_word(uint64_t address) { return address % 4 ? NULL : host_bytes(address, 4); }

CUresult cuMemAlloc(CUdeviceptr *address, size_t size) {
    NEEDS_CONTEXT();
    REQUIRE(size, INVALID_VALUE);
    size_t number = 1;
    pthread_mutex_lock(&allocating);
    while (number < ALLOCATIONS_MAX && allocations[number].bytes) number++;
    if (number < ALLOCATIONS_MAX) {
        allocations[number].bytes = memset(malloc(size), POISON, size);
        allocations[number].size = size;
    }
    pthread_mutex_unlock(&allocating);
    REQUIRE(number < ALLOCATIONS_MAX, OUT_OF_MEMORY);
    *address = number << 32;
    return note("allocate"), CUDA_SUCCESS;
}

CUresult cuMemFree(CUdeviceptr address) {
    NEEDS_CONTEXT();
    REQUIRE(!(uint32_t)address && host_bytes(address, 1), INVALID_VALUE);
    pthread_mutex_lock(&allocating);
    free(allocations[address >> 32].bytes);
    memset(&allocations[address >> 32], 0, sizeof *allocations);
    pthread_mutex_unlock(&allocating);
    return note("free"), CUDA_SUCCESS;
}

/* Pageable memory is copied to a staging buffer before the call returns. */
CUresult cuMemcpyHtoDAsync(CUdeviceptr to, const void *from, size_t size, CUstream stream) {
    NEEDS_STREAM(stream);
    REQUIRE(host_bytes(to, size), INVALID_VALUE);
    void *staged = memcpy(malloc(size), from, size);
    queue[queued++] = (Work){.to = host_bytes(to, size), .from = staged, .staged = staged, .size = size};
    return CUDA_SUCCESS;
}

CUresult cuMemcpyDtoHAsync(void *to, CUdeviceptr from, size_t size, CUstream stream) {
    NEEDS_STREAM(stream);
    REQUIRE(host_bytes(from, size), INVALID_VALUE);
    queue[queued++] = (Work){.to = to, .from = host_bytes(from, size), .size = size};
    return CUDA_SUCCESS;
}

CUresult cuLaunchKernel(CUfunction function, unsigned int blocks, unsigned int grid_y,
                        unsigned int grid_z, unsigned int threads, unsigned int block_y,
                        unsigned int block_z, unsigned int shared_bytes, CUstream stream,
                        void **arguments, void **extra) {
    NEEDS_STREAM(stream);
    Work work = {.kernel = (Module *)function, .blocks = blocks, .threads = threads};
    REQUIRE(work.kernel->code, INVALID_HANDLE);
    REQUIRE(blocks && threads && threads <= work.kernel->threads_max, INVALID_VALUE);
    REQUIRE(grid_y * grid_z * block_y * block_z == 1 && !shared_bytes && !extra, NOT_SUPPORTED);
    for (int index = 0; index < work.kernel->parameter_count; index++)
        memcpy(&work.arguments[index], arguments[index], work.kernel->parameter_sizes[index]);
    work.error = !strcmp(fault_of(__func__), "wrong");
    queue[queued++] = work;
    return note("launch"), CUDA_SUCCESS;
}

CUresult cuStreamSynchronize(CUstream stream) {
    NEEDS_CONTEXT();
    REQUIRE(stream == CU_STREAM_PER_THREAD, INVALID_HANDLE);
    if ((current->flags & CU_CTX_SCHED_MASK) != CU_CTX_SCHED_BLOCKING_SYNC) note("spin");
    for (Work *work = queue; work < queue + queued; free(work++->staged))
        if (!work->kernel) memcpy(work->to, work->from, work->size);
        else if (!run_grid(work->kernel, work->arguments, work->blocks, work->threads, work->error))
            lasting_error = CUDA_ERROR_ILLEGAL_ADDRESS;
    queued = 0;
    return lasting_error;
}
