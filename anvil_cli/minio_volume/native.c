/* HighwayHash-256 and the decoder of S2 blocks. highway_hash.py and s2.py describe them, and do the same in Python. */

#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <stdint.h>
#include <string.h>

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "This module needs a little-endian processor."
#endif

#define INLINE static inline __attribute__((always_inline))
enum { PACKET = 32, FINAL_ROUNDS = 10, LARGE_INPUT = 64 << 10, MAX_BLOCK = 4 << 20 };
typedef uint64_t pair __attribute__((vector_size(16)));
typedef uint8_t pair_bytes __attribute__((vector_size(16)));
typedef uint32_t pair_words __attribute__((vector_size(16)));
typedef struct { pair v0[2], v1[2], mul0[2], mul1[2]; } state;

INLINE pair zipper(pair value) {
    pair_bytes b = (pair_bytes)value;
    return (pair)(pair_bytes){b[3], b[12], b[2], b[5], b[14], b[1], b[15], b[0],
                              b[11], b[4], b[10], b[13], b[9], b[6], b[8], b[7]};
}

INLINE pair swap_halves(pair value) { return value << 32 | value >> 32; }

INLINE void absorb(state *s, const void *packet) {
    pair lanes[2];
    memcpy(lanes, packet, PACKET);
#pragma GCC unroll 2
    for (int i = 0; i < 2; i++) {
        s->v1[i] += s->mul0[i] + lanes[i];
        s->mul0[i] ^= (s->v1[i] & 0xffffffff) * (s->v0[i] >> 32);
        s->v0[i] += s->mul1[i];
        s->mul1[i] ^= (s->v0[i] & 0xffffffff) * (s->v1[i] >> 32);
        s->v0[i] += zipper(s->v1[i]);
        s->v1[i] += zipper(s->v0[i]);
    }
}

INLINE void absorb_rest(state *s, const uint8_t *rest, unsigned size) {
    uint8_t packet[PACKET] = {0};
    unsigned whole = size & ~3u, odd = size & 3;
    for (int i = 0; i < 2; i++) {
        s->v0[i] += (uint64_t)size << 32 | size;
        s->v1[i] = (pair)((pair_words)s->v1[i] << size | (pair_words)s->v1[i] >> (32 - size));
    }
    memcpy(packet, rest, whole);
    if (size >= 16) {
        memcpy(packet + 28, rest + size - 4, 4);
    } else if (odd) {
        packet[16] = rest[whole], packet[17] = rest[whole + odd / 2], packet[18] = rest[size - 1];
    }
    absorb(s, packet);
}

INLINE void hash(const char *key, const uint8_t *data, size_t size, pair result[2]) {
    state s = {
        .mul0 = {{0xdbe6d5d5fe4cce2f, 0xa4093822299f31d0}, {0x13198a2e03707344, 0x243f6a8885a308d3}},
        .mul1 = {{0x3bd39e10cb0ef593, 0xc0acf169b5f18a8c}, {0xbe5466cf34e90c6c, 0x452821e638d01377}},
    };
    pair lanes[2];
    memcpy(lanes, key, PACKET);
    for (int i = 0; i < 2; i++) s.v0[i] = s.mul0[i] ^ lanes[i], s.v1[i] = s.mul1[i] ^ swap_halves(lanes[i]);
    for (; size >= PACKET; data += PACKET, size -= PACKET) absorb(&s, data);
    if (size) absorb_rest(&s, data, (unsigned)size);
    for (int round = 0; round < FINAL_ROUNDS; round++) absorb(&s, (pair[]){swap_halves(s.v0[1]), swap_halves(s.v0[0])});
    for (int i = 0; i < 2; i++) {
        pair low = s.v0[i] + s.mul0[i], high = s.v1[i] + s.mul1[i];
        high[1] &= UINT64_MAX >> 2;
        result[i] = low ^ high << 1 ^ high << 2 ^ (pair){0, high[0] >> 63 ^ high[0] >> 62};
    }
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static void hash_avx2(const char *key, const uint8_t *data, size_t size, pair out[2]) {
    hash(key, data, size, out);
}
#endif

static void hash_fastest(const char *key, const uint8_t *data, size_t size, pair result[2]) {
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        hash_avx2(key, data, size, result);
        return;
    }
#endif
    hash(key, data, size, result);
}

static PyObject *highway_hash(PyObject *Py_UNUSED(self), PyObject *arguments) {
    const char *key, *data;
    Py_ssize_t key_size, size;
    pair result[2];
    if (!PyArg_ParseTuple(arguments, "y#y#", &key, &key_size, &data, &size)) return NULL;
    if (key_size != PACKET) return PyErr_Format(PyExc_ValueError, "The key must have %d bytes.", PACKET);
    /* For a small input, waiting for the GIL again would take longer than the hash. */
    PyThreadState *thread = size >= LARGE_INPUT ? PyEval_SaveThread() : NULL;
    hash_fastest(key, (const uint8_t *)data, (size_t)size, result);
    if (thread != NULL) PyEval_RestoreThread(thread);
    return PyBytes_FromStringAndSize((char *)result, PACKET);
}

/* Read a little-endian number of `count` bytes. Return 0 if the input ends before it. */
INLINE int take(const uint8_t **in, const uint8_t *end, size_t count, uint64_t *value) {
    if ((size_t)(end - *in) < count) return 0;
    *value = 0;
    for (size_t i = 0; i < count; i++) *value |= (uint64_t)*(*in)++ << 8 * i;
    return 1;
}

/* Return whether the elements produce exactly `size` bytes. */
static int expand(const uint8_t *in, const uint8_t *end, uint8_t *out, size_t size) {
    static const uint64_t REPEAT_BASES[] = {8, 260, 65540};
    uint64_t done = 0, distance = 0, value;
    while (in < end) {
        unsigned tag = *in++, kind = tag & 3, field = tag >> 2;
        uint64_t length = field + 1;
        if (kind == 0) {
            if (field >= 60) {
                if (!take(&in, end, field - 59, &value)) return 0;
                length = value + 1;
            }
            if (length > (size_t)(end - in) || length > size - done) return 0;
            memcpy(out + done, in, length);
            in += length, done += length;
            continue;
        }
        if (!take(&in, end, kind == 3 ? 4 : kind, &value)) return 0;
        if (kind == 1) value |= field >> 3 << 8, field &= 7, length = field + 4;
        if (kind != 1 || value) {
            distance = value;
        } else if (field >= 5) {
            if (!take(&in, end, field - 4, &value)) return 0;
            length = REPEAT_BASES[field - 5] + value;
        }
        if (distance == 0 || distance > done || length > size - done) return 0;
        /* A copy may overlap its source, so each step copies only what exists, which doubles. */
        const uint8_t *source = out + done - distance;
        for (uint64_t step = distance; length; step *= 2) {
            if (step > length) step = length;
            memcpy(out + done, source, step);
            done += step, length -= step;
        }
    }
    return done == size;
}

static PyObject *expand_block(PyObject *Py_UNUSED(self), PyObject *arguments) {
    const uint8_t *elements;
    Py_ssize_t length, size;
    int is_valid;
    if (!PyArg_ParseTuple(arguments, "y#n", &elements, &length, &size)) return NULL;
    if (size < 0 || size > MAX_BLOCK) Py_RETURN_NONE;
    PyObject *result = PyBytes_FromStringAndSize(NULL, size);
    if (result == NULL) return NULL;
    uint8_t *out = (uint8_t *)PyBytes_AsString(result);
    Py_BEGIN_ALLOW_THREADS
    is_valid = expand(elements, elements + length, out, (size_t)size);
    Py_END_ALLOW_THREADS
    if (is_valid) return result;
    Py_DECREF(result);
    Py_RETURN_NONE;
}

static PyMethodDef functions[] = {
    {"highway_hash", highway_hash, METH_VARARGS, "highway_hash(key, data): return the digest of 32 bytes."},
    {"expand_block", expand_block, METH_VARARGS, "expand_block(elements, size): return the bytes, or None if invalid."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef definition = {PyModuleDef_HEAD_INIT, "_native", NULL, -1, functions, NULL, NULL, NULL, NULL};

PyMODINIT_FUNC PyInit__native(void) { return PyModule_Create(&definition); }
