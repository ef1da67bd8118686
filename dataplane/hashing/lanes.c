/* Advances up to eight MD5 or SHA-256 hashes at once, one in each lane of an AVX2 register. See lanes.py.

   Only the two compression functions are implemented here, from RFC 1321 and FIPS 180-4. A hash's state is OpenSSL's
   MD5_CTX or SHA256_CTX, and OpenSSL handles initialization, partial blocks, padding and any hash that runs alone. */

#define Py_LIMITED_API 0x030b0000
#include <Python.h>

#include <dlfcn.h>
#include <stdint.h>
#include <string.h>

enum { MD5, SHA256, ALGORITHMS };
enum { LANES = 8, BLOCK = 64, STATE_WORDS = 28 };

/* Both contexts start with the chaining words, followed by the low and the high word of the length in bits. */
typedef struct { uint32_t words[STATE_WORDS]; } state;
typedef void compress_function(int algorithm, state *states, const unsigned char **data, size_t blocks);

static struct {
    const char *names[3];
    int words;
    int (*init)(state *), (*update)(state *, const void *, size_t), (*final)(unsigned char *, state *);
} hashes[ALGORITHMS] = {
    [MD5] = {.names = {"MD5_Init", "MD5_Update", "MD5_Final"}, .words = 4},
    [SHA256] = {.names = {"SHA256_Init", "SHA256_Update", "SHA256_Final"}, .words = 8},
};
static compress_function *compress;

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>

#define INLINE static inline __attribute__((always_inline, target("avx2")))
#define ROTATE_RIGHT(x, bits) ((x) >> (bits) | (x) << (32 - (bits)))
typedef uint32_t vector __attribute__((vector_size(32)));

static const uint32_t MD5_CONSTANTS[64] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391,
};
static const uint32_t SHA256_CONSTANTS[64] = {
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

/* Load one block from each lane, transposed so that `words[i]` holds word i of every lane. */
INLINE void load_block(vector words[16], const unsigned char **data, size_t offset) {
#pragma GCC unroll 4
    for (int first = 0; first < 16; first += 4) {
        __m256i rows[4];
#pragma GCC unroll 4
        for (int lane = 0; lane < 4; lane++) {
            rows[lane] = _mm256_loadu2_m128i((const void *)(data[lane + 4] + offset + 4 * first),
                                             (const void *)(data[lane] + offset + 4 * first));
        }
        __m256i low01 = _mm256_unpacklo_epi32(rows[0], rows[1]), high01 = _mm256_unpackhi_epi32(rows[0], rows[1]);
        __m256i low23 = _mm256_unpacklo_epi32(rows[2], rows[3]), high23 = _mm256_unpackhi_epi32(rows[2], rows[3]);
        words[first] = (vector)_mm256_unpacklo_epi64(low01, low23);
        words[first + 1] = (vector)_mm256_unpackhi_epi64(low01, low23);
        words[first + 2] = (vector)_mm256_unpacklo_epi64(high01, high23);
        words[first + 3] = (vector)_mm256_unpackhi_epi64(high01, high23);
    }
}

INLINE void md5_block(vector chain[4], const vector words[16]) {
    static const int shifts[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
    static const int first_word[4] = {0, 1, 5, 0}, word_stride[4] = {1, 5, 3, 7};
    vector a = chain[0], b = chain[1], c = chain[2], d = chain[3];
#pragma GCC unroll 64
    for (int step = 0; step < 64; step++) {
        int round = step / 16;
        vector sum = a + MD5_CONSTANTS[step] + words[(first_word[round] + word_stride[round] * step) % 16];
        __asm__("" : "+x"(sum)); /* Stop the compiler from moving these additions after the one that waits for b. */
        sum += round == 0 ? d ^ (b & (c ^ d)) : round == 1 ? c ^ (d & (b ^ c)) : round == 2 ? b ^ c ^ d : c ^ (b | ~d);
        a = d, d = c, c = b;
        b += ROTATE_RIGHT(sum, 32 - shifts[round][step % 4]);
    }
    chain[0] += a, chain[1] += b, chain[2] += c, chain[3] += d;
}

INLINE void sha256_block(vector chain[8], vector words[16]) {
    const vector swap_bytes = {0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f,
                               0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f};
    vector a = chain[0], b = chain[1], c = chain[2], d = chain[3];
    vector e = chain[4], f = chain[5], g = chain[6], h = chain[7];
#pragma GCC unroll 16
    for (int i = 0; i < 16; i++) words[i] = (vector)_mm256_shuffle_epi8((__m256i)words[i], (__m256i)swap_bytes);
    for (int first = 0;; first += 16) {
#pragma GCC unroll 16
        for (int i = 0; i < 16; i++) {
            vector t1 = h + SHA256_CONSTANTS[first + i] + words[i] + (g ^ (e & (f ^ g))) +
                        (ROTATE_RIGHT(e, 6) ^ ROTATE_RIGHT(e, 11) ^ ROTATE_RIGHT(e, 25));
            vector t2 = (ROTATE_RIGHT(a, 2) ^ ROTATE_RIGHT(a, 13) ^ ROTATE_RIGHT(a, 22)) + ((a & b) | (c & (a | b)));
            h = g, g = f, f = e, e = d + t1, d = c, c = b, b = a, a = t1 + t2;
        }
        if (first == 48) break;
#pragma GCC unroll 16
        for (int i = 0; i < 16; i++) {
            vector x = words[(i + 1) % 16], y = words[(i + 14) % 16];
            words[i] += (ROTATE_RIGHT(x, 7) ^ ROTATE_RIGHT(x, 18) ^ x >> 3) + words[(i + 9) % 16] +
                        (ROTATE_RIGHT(y, 17) ^ ROTATE_RIGHT(y, 19) ^ y >> 10);
        }
    }
    chain[0] += a, chain[1] += b, chain[2] += c, chain[3] += d;
    chain[4] += e, chain[5] += f, chain[6] += g, chain[7] += h;
}

INLINE void compress_lanes(int algorithm, state *states, const unsigned char **data, size_t blocks) {
    vector chain[8] = {0}, words[16];
    for (int i = 0; i < hashes[algorithm].words; i++)
        for (int lane = 0; lane < LANES; lane++) chain[i][lane] = states[lane].words[i];
    for (size_t block = 0; block < blocks; block++) {
        load_block(words, data, block * BLOCK);
        if (algorithm == MD5) md5_block(chain, words);
        else sha256_block(chain, words);
    }
    for (int i = 0; i < hashes[algorithm].words; i++)
        for (int lane = 0; lane < LANES; lane++) states[lane].words[i] = chain[i][lane];
}

/* The same source is compiled twice, because AVX-512 adds rotations and three-operand logic for these registers. */
__attribute__((target("avx2")))
static void compress_avx2(int algorithm, state *states, const unsigned char **data, size_t blocks) {
    compress_lanes(algorithm, states, data, blocks);
}

__attribute__((target("avx2,avx512f,avx512vl")))
static void compress_avx512(int algorithm, state *states, const unsigned char **data, size_t blocks) {
    compress_lanes(algorithm, states, data, blocks);
}

static compress_function *best_compress(int allow_avx512) {
    if (allow_avx512 && __builtin_cpu_supports("avx512vl")) return compress_avx512;
    return __builtin_cpu_supports("avx2") ? compress_avx2 : NULL;
}

/* OpenSSL is the better choice if it has SHA instructions, or if the lanes lack those of AVX-512. */
static int sha256_is_faster(void) {
    unsigned a, b, c, d;
    return __builtin_cpu_supports("avx512vl") && __get_cpuid_count(7, 0, &a, &b, &c, &d) && !(b & bit_SHA);
}
#else
static compress_function *best_compress(int Py_UNUSED(allow_avx512)) { return NULL; }
static int sha256_is_faster(void) { return 0; }
#endif

static uint64_t hashed_bytes(int algorithm, const state *hash) {
    const uint32_t *bits = hash->words + hashes[algorithm].words;
    return ((uint64_t)bits[1] << 32 | bits[0]) / 8;
}

/* Hash the whole blocks that all inputs have in common in lanes, and the remainder of each with OpenSSL. */
static void update_all(int algorithm, int count, state *states, const unsigned char **data, const size_t *sizes) {
    size_t common = count > 1 ? sizes[0] : 0;
    for (int lane = 0; lane < count; lane++) {
        if (sizes[lane] < common) common = sizes[lane];
        if (hashed_bytes(algorithm, &states[lane]) % BLOCK) common = 0;
    }
    common -= common % BLOCK;
    for (int lane = count; lane < LANES; lane++) states[lane] = states[0], data[lane] = data[0];
    compress(algorithm, states, data, common / BLOCK);
    for (int lane = 0; lane < count; lane++) {
        uint64_t bits = 8 * (hashed_bytes(algorithm, &states[lane]) + common);
        states[lane].words[hashes[algorithm].words] = (uint32_t)bits;
        states[lane].words[hashes[algorithm].words + 1] = (uint32_t)(bits >> 32);
        hashes[algorithm].update(&states[lane], data[lane] + common, sizes[lane] - common);
    }
}

/* Python holds a state in a capsule that is named after its algorithm, so it cannot be forged or mixed up. */
static state *state_of(int algorithm, PyObject *capsule) {
    return PyCapsule_GetPointer(capsule, hashes[algorithm].names[0]);
}

static void free_state(PyObject *capsule) { PyMem_Free(PyCapsule_GetPointer(capsule, PyCapsule_GetName(capsule))); }

static int is_usable(int algorithm) {
    if (compress != NULL && algorithm >= 0 && algorithm < ALGORITHMS) return 1;
    PyErr_SetString(PyExc_ValueError, "the algorithm is unknown, or no library has been loaded");
    return 0;
}

static PyObject *use(PyObject *Py_UNUSED(self), PyObject *arguments) {
    const char *name;
    int allow_avx512 = 1;
    if (!PyArg_ParseTuple(arguments, "s|p", &name, &allow_avx512)) return NULL;
    if (best_compress(allow_avx512) == NULL) return PyErr_Format(PyExc_OSError, "the processor has no AVX2");
    void *library = dlopen(name, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) return PyErr_Format(PyExc_OSError, "%s", dlerror());
    for (int i = 0; i < 3 * ALGORITHMS; i++) {
        const char *function = hashes[i / 3].names[i % 3];
        if (dlsym(library, function) == NULL) return PyErr_Format(PyExc_OSError, "%s has no %s", name, function);
    }
    for (int i = 0; i < ALGORITHMS; i++) {
        *(void **)&hashes[i].init = dlsym(library, hashes[i].names[0]);
        *(void **)&hashes[i].update = dlsym(library, hashes[i].names[1]);
        *(void **)&hashes[i].final = dlsym(library, hashes[i].names[2]);
    }
    compress = best_compress(allow_avx512);
    Py_RETURN_NONE;
}

static PyObject *new_state(PyObject *Py_UNUSED(self), PyObject *arguments) {
    int algorithm;
    if (!PyArg_ParseTuple(arguments, "i", &algorithm) || !is_usable(algorithm)) return NULL;
    state *hash = PyMem_Calloc(1, sizeof *hash);
    if (hash == NULL) return PyErr_NoMemory();
    hashes[algorithm].init(hash);
    PyObject *capsule = PyCapsule_New(hash, hashes[algorithm].names[0], free_state);
    if (capsule == NULL) PyMem_Free(hash);
    return capsule;
}

static PyObject *update(PyObject *Py_UNUSED(self), PyObject *arguments) {
    int algorithm;
    PyObject *capsules, *inputs;
    if (!PyArg_ParseTuple(arguments, "iO!O!", &algorithm, &PyTuple_Type, &capsules, &PyTuple_Type, &inputs) ||
        !is_usable(algorithm)) return NULL;
    Py_ssize_t count = PyTuple_Size(capsules);
    if (count < 1 || count > LANES || count != PyTuple_Size(inputs))
        return PyErr_Format(PyExc_ValueError, "expected 1 to %d states and as many inputs", LANES);
    state *originals[LANES], copies[LANES];
    const unsigned char *data[LANES];
    size_t sizes[LANES];
    for (int lane = 0; lane < count; lane++) {
        char *input;
        Py_ssize_t size;
        originals[lane] = state_of(algorithm, PyTuple_GetItem(capsules, lane));
        if (!originals[lane] || PyBytes_AsStringAndSize(PyTuple_GetItem(inputs, lane), &input, &size)) return NULL;
        copies[lane] = *originals[lane], data[lane] = (unsigned char *)input, sizes[lane] = (size_t)size;
    }
    Py_BEGIN_ALLOW_THREADS
    update_all(algorithm, (int)count, copies, data, sizes);
    Py_END_ALLOW_THREADS
    for (int lane = 0; lane < count; lane++) *originals[lane] = copies[lane];
    Py_RETURN_NONE;
}

static PyObject *digest(PyObject *Py_UNUSED(self), PyObject *arguments) {
    int algorithm;
    PyObject *capsule;
    if (!PyArg_ParseTuple(arguments, "iO", &algorithm, &capsule) || !is_usable(algorithm)) return NULL;
    state *original = state_of(algorithm, capsule);
    if (original == NULL) return NULL;
    state copy = *original;
    unsigned char result[32];
    hashes[algorithm].final(result, &copy);
    return PyBytes_FromStringAndSize((char *)result, 4 * hashes[algorithm].words);
}

static PyMethodDef functions[] = {
    {"use", use, METH_VARARGS, "use(library, allow_avx512=True): load a libcrypto, or raise OSError."},
    {"new", new_state, METH_VARARGS, "new(algorithm): return the state of an empty hash."},
    {"update", update, METH_VARARGS, "update(algorithm, states, inputs): add one input to each of distinct states."},
    {"digest", digest, METH_VARARGS, "digest(algorithm, state): return the digest of the input so far."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef definition = {PyModuleDef_HEAD_INIT, "_lanes", NULL, -1, functions, NULL, NULL, NULL, NULL};

PyMODINIT_FUNC PyInit__lanes(void) {
    PyObject *module = PyModule_Create(&definition);
    if (module != NULL && PyModule_AddIntConstant(module, "SHA256_IS_FASTER", sha256_is_faster())) Py_CLEAR(module);
    return module;
}
