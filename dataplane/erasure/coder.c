/* Turns segments into shard frames, and rebuilds fragments, without the GIL or intermediate copies. See native_coder.py.

   No algorithm is implemented here. The cipher is OpenSSL's, the checksum is xxHash's, and the arithmetic is that of
   pyeclib's ISA-L, with coefficients that pyeclib supplies. All three are resolved at run time. */
#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <dlfcn.h>
#include <stdint.h>
#include <string.h>

enum { MAX_SHARDS = 32, MAX_SEGMENTS = 16, MAX_BYTES = 64 << 20, TABLE = 32 /* bytes per coefficient in ISA-L */ };
enum { KEY = 32, NONCE = 12, TAG = 16, FRAME_HEAD = 20, GET_TAG = 0x10 /* EVP_CTRL_AEAD_GET_TAG */ };
static const uint64_t SEED_STEP = 0x9E3779B97F4A7C15;

typedef unsigned char byte;
typedef struct { uint64_t low, high; } checksum;

static struct libraries {
    const void *(*aes_256_gcm)(void);
    void *(*context_new)(void);
    void (*context_free)(void *);
    int (*control)(void *, int, int, void *);
    int (*init)(void *, const void *, void *, const byte *, const byte *);
    int (*update)(void *, byte *, int *, const byte *, int);
    int (*final)(void *, byte *, int *);
    void (*init_tables)(int, int, const byte *, byte *);
    void (*multiply)(int, int, int, byte *, byte **, byte **);
    checksum (*xxh3)(const void *, size_t, uint64_t);
} lib;

static int resolve(void *function, const char *library, const char *name) {
    void *handle = dlopen(library, RTLD_NOW | RTLD_LOCAL), *found = handle ? dlsym(handle, name) : NULL;
    memcpy(function, &found, sizeof found);
    return found != NULL;
}

static PyObject *use(PyObject *Py_UNUSED(self), PyObject *arguments) {
    const char *crypto, *isal, *xxhash;
    struct libraries found;
    if (!PyArg_ParseTuple(arguments, "sss", &crypto, &isal, &xxhash)) return NULL;
    if (!(resolve(&found.aes_256_gcm, crypto, "EVP_aes_256_gcm") &&
          resolve(&found.context_new, crypto, "EVP_CIPHER_CTX_new") &&
          resolve(&found.context_free, crypto, "EVP_CIPHER_CTX_free") &&
          resolve(&found.control, crypto, "EVP_CIPHER_CTX_ctrl") && resolve(&found.init, crypto, "EVP_EncryptInit_ex") &&
          resolve(&found.update, crypto, "EVP_EncryptUpdate") && resolve(&found.final, crypto, "EVP_EncryptFinal_ex") &&
          resolve(&found.init_tables, isal, "ec_init_tables") && resolve(&found.multiply, isal, "ec_encode_data") &&
          (resolve(&found.xxh3, xxhash, "XXH3_128bits_withSeed_dispatch") ||
           resolve(&found.xxh3, xxhash, "XXH3_128bits_withSeed"))))
        return PyErr_Format(PyExc_OSError, "%s", dlerror());
    lib = found;
    Py_RETURN_NONE;
}

static PyObject *invalid(void) { return PyErr_Format(PyExc_ValueError, "invalid sizes, or no library has been loaded"); }

static void release_inputs(Py_buffer *views, Py_ssize_t count) {
    while (count > 0) PyBuffer_Release(&views[--count]);
}

/* Get the buffers of a tuple's items and return their number. On failure, set an exception and return 0. */
static int get_inputs(PyObject *items, Py_buffer *views, int capacity) {
    Py_ssize_t count = PyTuple_Size(items);
    if (count < 1 || count > capacity || lib.xxh3 == NULL) return invalid(), 0;
    for (Py_ssize_t i = 0; i < count; i++) {
        if (PyObject_GetBuffer(PyTuple_GetItem(items, i), &views[i], PyBUF_SIMPLE) < 0) return release_inputs(views, i), 0;
        if (views[i].len < 1 || views[i].len > MAX_BYTES) return release_inputs(views, i + 1), invalid(), 0;
    }
    return (int)count;
}

/* Return a list of uninitialized bytes objects, and store their addresses. */
static PyObject *new_outputs(int count, size_t size, byte **addresses) {
    PyObject *outputs = PyList_New(count);
    for (int i = 0; outputs != NULL && i < count; i++) {
        PyObject *output = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)size);
        if (output == NULL || PyList_SetItem(outputs, i, output) < 0) Py_CLEAR(outputs);
        else addresses[i] = (byte *)PyBytes_AsString(output);
    }
    return outputs;
}

static PyObject *combine(PyObject *Py_UNUSED(self), PyObject *arguments) {
    const byte *matrix;
    Py_ssize_t matrix_size;
    PyObject *items;
    Py_buffer views[MAX_SHARDS];
    byte *sources[MAX_SHARDS], *targets[MAX_SHARDS], tables[TABLE * MAX_SHARDS * MAX_SHARDS];
    if (!PyArg_ParseTuple(arguments, "y#O!", &matrix, &matrix_size, &PyTuple_Type, &items)) return NULL;
    int k = get_inputs(items, views, MAX_SHARDS);
    if (!k) return NULL;
    int rows = (int)(matrix_size / k), valid = matrix_size > 0 && matrix_size <= k * MAX_SHARDS && matrix_size % k == 0;
    for (int i = 0; i < k; i++) sources[i] = views[i].buf, valid &= views[i].len == views[0].len;
    PyObject *outputs = valid ? new_outputs(rows, (size_t)views[0].len, targets) : invalid();
    if (outputs != NULL) {
        Py_BEGIN_ALLOW_THREADS
        lib.init_tables(k, rows, matrix, tables);
        lib.multiply((int)views[0].len, k, rows, tables, sources, targets);
        Py_END_ALLOW_THREADS
    }
    release_inputs(views, k);
    return outputs;
}

typedef struct {
    int k, shards;
    const byte *key, *binding, *seeds;
    Py_ssize_t key_size, binding_size, chunk;
    void *cipher;
    byte *next[MAX_SHARDS], tables[TABLE * MAX_SHARDS * MAX_SHARDS];
} encoder;

static size_t chunk_size(const encoder *e, const Py_buffer *segment) {
    return (size_t)(e->chunk ? e->chunk : segment->len);
}

static size_t fragment_size(const encoder *e, const Py_buffer *segment) {
    size_t size = (size_t)segment->len, chunk = chunk_size(e, segment);
    return (size + (e->key_size ? (size + chunk - 1) / chunk * TAG : 0) + (size_t)e->k - 1) / (size_t)e->k;
}

static void put_big_endian(byte *to, uint64_t value, int size) {
    for (; size > 0; value >>= 8) to[--size] = (byte)value;
}

/* The data fragments of a segment, which are filled in order. */
typedef struct {
    byte **fragments;
    size_t size, filled;
} data_fragments;

/* Append bytes to the fragments, encrypting them if there is a cipher. */
static int append(data_fragments *data, void *cipher, const byte *from, size_t size) {
    while (size > 0) {
        size_t offset = data->filled % data->size, part = size < data->size - offset ? size : data->size - offset;
        byte *to = data->fragments[data->filled / data->size] + offset;
        int written;
        if (!cipher) memcpy(to, from, part);
        else if (lib.update(cipher, to, &written, from, (int)part) <= 0 || written != (int)part) return 0;
        from += part, size -= part, data->filled += part;
    }
    return 1;
}

/* Fill the data fragments with the segment, or with the ciphertext and tag of each chunk, followed by zeros. */
static int fill_data(encoder *e, const Py_buffer *segment, uint64_t index, byte last, byte **fragments) {
    static const byte zeros[MAX_SHARDS];
    data_fragments data = {fragments, fragment_size(e, segment), 0};
    size_t size = (size_t)segment->len, chunk = chunk_size(e, segment);
    byte nonce[NONCE], tag[TAG];
    int written;
    put_big_endian(nonce + 4, index, 8);
    if (!e->cipher) append(&data, NULL, segment->buf, size);
    for (size_t at = 0; e->cipher && at < size; at += chunk) {
        byte ends = last && size - at <= chunk;
        put_big_endian(nonce, at / chunk, 4);
        if (lib.init(e->cipher, NULL, NULL, NULL, nonce) <= 0 ||
            lib.update(e->cipher, NULL, &written, e->binding, (int)e->binding_size) <= 0 ||
            lib.update(e->cipher, NULL, &written, &ends, 1) <= 0 ||
            !append(&data, e->cipher, (byte *)segment->buf + at, size - at < chunk ? size - at : chunk) ||
            lib.final(e->cipher, tag, &written) <= 0 || lib.control(e->cipher, GET_TAG, TAG, tag) <= 0) return 0;
        append(&data, NULL, tag, TAG);
    }
    return append(&data, NULL, zeros, data.size * (size_t)e->k - data.filled);
}

/* Append the segment's frame to each shard. frames.py defines the format. */
static int add_frames(encoder *e, const Py_buffer *segment, uint64_t index, byte last) {
    size_t size = fragment_size(e, segment);
    byte *fragments[MAX_SHARDS];
    for (int i = 0; i < e->shards; i++) fragments[i] = e->next[i] + FRAME_HEAD;
    if (!fill_data(e, segment, index, last, fragments)) return 0;
    if (e->shards > e->k) lib.multiply((int)size, e->k, e->shards - e->k, e->tables, fragments, fragments + e->k);
    for (int i = 0; i < e->shards; i++) {
        uint64_t seed;
        memcpy(&seed, e->seeds + 8 * i, 8);
        checksum sum = lib.xxh3(fragments[i], size, seed + index * SEED_STEP);
        put_big_endian(e->next[i], size, 4);
        put_big_endian(e->next[i] + 4, sum.high, 8);
        put_big_endian(e->next[i] + 12, sum.low, 8);
        e->next[i] += FRAME_HEAD + size;
    }
    return 1;
}

static PyObject *frames(PyObject *Py_UNUSED(self), PyObject *arguments) {
    encoder e;
    const byte *matrix;
    Py_ssize_t matrix_size, seeds_size;
    unsigned long long first;
    PyObject *items;
    Py_buffer segments[MAX_SEGMENTS];
    int ends, good = 1;
    if (!PyArg_ParseTuple(arguments, "iy#y#y#y#nKO!p", &e.k, &matrix, &matrix_size, &e.seeds, &seeds_size, &e.key,
                          &e.key_size, &e.binding, &e.binding_size, &e.chunk, &first, &PyTuple_Type, &items,
                          &ends)) return NULL;
    e.shards = (int)(seeds_size / 8);
    if (seeds_size > 8 * MAX_SHARDS || seeds_size % 8 || e.k < 1 || e.k > e.shards || matrix_size != e.k * (e.shards - e.k) ||
        (e.key_size != 0 && e.key_size != KEY) || e.binding_size > MAX_BYTES || e.chunk > MAX_BYTES ||
        (e.chunk != 0 && e.chunk < TAG)) return invalid();
    int count = get_inputs(items, segments, MAX_SEGMENTS);
    if (!count) return NULL;
    size_t size = 0;
    for (int i = 0; i < count; i++) size += FRAME_HEAD + fragment_size(&e, &segments[i]);
    PyObject *outputs = new_outputs(e.shards, size, e.next);
    if (outputs != NULL) {
        Py_BEGIN_ALLOW_THREADS
        e.cipher = e.key_size ? lib.context_new() : NULL;
        if (e.key_size) good = e.cipher != NULL && lib.init(e.cipher, lib.aes_256_gcm(), NULL, e.key, NULL) > 0;
        if (e.shards > e.k) lib.init_tables(e.k, e.shards - e.k, matrix, e.tables);
        for (int i = 0; good && i < count; i++) good = add_frames(&e, &segments[i], first + (unsigned)i, ends && i == count - 1);
        if (e.cipher) lib.context_free(e.cipher);
        Py_END_ALLOW_THREADS
    }
    release_inputs(segments, count);
    if (good) return outputs;
    Py_DECREF(outputs);
    Py_RETURN_NONE;
}

static PyMethodDef functions[] = {
    {"use", use, METH_VARARGS, "use(libcrypto, libisal, libxxhash): load the libraries, or raise OSError."},
    {"combine", combine, METH_VARARGS, "combine(matrix, fragments): return one fragment for each row of the matrix."},
    {"frames", frames, METH_VARARGS,
     "frames(k, parity_matrix, seeds, key, binding, chunk_bytes, first, segments, ends): return each shard's frames, "
     "or None if OpenSSL fails. An empty key means no encryption."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef definition = {PyModuleDef_HEAD_INIT, "_coder", NULL, -1, functions, NULL, NULL, NULL, NULL};

PyMODINIT_FUNC PyInit__coder(void) { return PyModule_Create(&definition); }
