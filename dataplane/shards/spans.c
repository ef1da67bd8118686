/* Reads and decrypts segments from local shard files in one call, without holding the GIL. It also reads raw extents
   from the page cache for peers. The extension is optional; see dataplane/shards/reading/spans.py.

   Data passes through a staging buffer that fits in the CPU cache. The AES-GCM tag authenticates every byte of a
   segment, so frame checksums are not verified here. On any failure the result is None, and the Python path uses the
   checksums to identify the damaged shard.

   libcrypto is resolved at run time, so building this file does not require the OpenSSL headers. */

#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { MAX_SHARDS = 32, MAX_BINDING = 63, KEY = 32, NONCE = 12, TAG = 16, SHARD_HEADER = 64, FRAME_HEAD = 20 };
enum { MAX_EXTENTS = 64, STAGE = 64 << 10, SET_TAG = 0x11 /* EVP_CTRL_AEAD_SET_TAG */ };

typedef struct cipher_context cipher_context;
static const void *aes_256_gcm;
static cipher_context *(*context_new)(void);
static void (*context_free)(cipher_context *);
static int (*context_control)(cipher_context *, int, int, void *);
static int (*decrypt_init)(cipher_context *, const void *, void *, const unsigned char *, const unsigned char *);
static int (*decrypt_update)(cipher_context *, unsigned char *, int *, const unsigned char *, int);
static int (*decrypt_final)(cipher_context *, unsigned char *, int *);

/* use(library): Resolve the cipher functions in the named libcrypto. Raises OSError. */
static PyObject *use(PyObject *self, PyObject *arguments) {
    const char *name;
    (void)self;
    if (!PyArg_ParseTuple(arguments, "s", &name)) return NULL;
    void *library = dlopen(name, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) {
        PyErr_SetString(PyExc_OSError, dlerror());
        return NULL;
    }
    *(void **)&context_new = dlsym(library, "EVP_CIPHER_CTX_new");
    *(void **)&context_free = dlsym(library, "EVP_CIPHER_CTX_free");
    *(void **)&context_control = dlsym(library, "EVP_CIPHER_CTX_ctrl");
    *(void **)&decrypt_init = dlsym(library, "EVP_DecryptInit_ex");
    *(void **)&decrypt_update = dlsym(library, "EVP_DecryptUpdate");
    *(void **)&decrypt_final = dlsym(library, "EVP_DecryptFinal_ex");
    void *(*fetch)(void *, const char *, const char *);
    const void *(*built_in)(void);
    *(void **)&fetch = dlsym(library, "EVP_CIPHER_fetch"); /* In OpenSSL 3, this avoids a lookup per call. */
    *(void **)&built_in = dlsym(library, "EVP_aes_256_gcm");
    const void *cipher = fetch != NULL ? fetch(NULL, "AES-256-GCM", NULL) : built_in != NULL ? built_in() : NULL;
    if (!context_new || !context_free || !context_control || !decrypt_init || !decrypt_update || !decrypt_final || !cipher) {
        PyErr_Format(PyExc_OSError, "%s does not provide OpenSSL's AES-256-GCM functions", name);
        return NULL;
    }
    aes_256_gcm = cipher;
    Py_RETURN_NONE;
}

/* Open a file. With `nowait`, fail if resolving the path would access the drive. */
static int open_shard(const char *path, int nowait) {
    if (!nowait) return open(path, O_RDONLY | O_CLOEXEC);
#if defined(__linux__) && defined(SYS_openat2)
    struct { uint64_t flags, mode, resolve; } how = {O_RDONLY | O_CLOEXEC, 0, 0x20 /* RESOLVE_CACHED */};
    return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how);
#else
    errno = EAGAIN;
    return -1;
#endif
}

/* Read exactly `size` bytes. With `nowait`, fail unless they are in the page cache. */
static int read_all(int file, unsigned char *to, size_t size, off_t offset, int nowait) {
    while (size > 0) {
        ssize_t got;
        if (nowait) {
#if defined(__linux__) && defined(RWF_NOWAIT)
            struct iovec into = {to, size};
            got = preadv2(file, &into, 1, offset, RWF_NOWAIT);
#else
            return 0;
#endif
        } else {
            got = pread(file, to, size, offset);
        }
        if (got < 0 && errno == EINTR) continue;
        if (got <= 0) return 0;
        to += got, size -= (size_t)got, offset += got;
    }
    return 1;
}

typedef struct {
    int files[MAX_SHARDS], shards, nowait;
    unsigned char *stage;
    cipher_context *context;
    unsigned char binding[MAX_BINDING + 1];
    int binding_size;
} span_reader;

/* Authenticate a whole segment and write its plaintext bytes [from, upto) to `to`. The concatenated fragments contain
   the ciphertext, the tag and padding, in that order. */
static int read_segment(span_reader *r, uint64_t segment, int last, off_t frame, size_t fragment, size_t plain, size_t from,
                        size_t upto, unsigned char *to) {
    unsigned char nonce[NONCE] = {0}, tag[TAG];
    int written;
    for (int i = 0; i < 8; i++) nonce[NONCE - 1 - i] = (unsigned char)(segment >> (8 * i));
    r->binding[r->binding_size] = last ? 1 : 0;
    if (decrypt_init(r->context, NULL, NULL, NULL, nonce) <= 0) return 0;
    if (decrypt_update(r->context, NULL, &written, r->binding, r->binding_size + 1) <= 0) return 0;
    size_t done = 0;
    for (int shard = 0; shard < r->shards && done < plain + TAG; shard++) {
        for (size_t at = 0; at < fragment && done < plain + TAG;) {
            size_t size = fragment - at < STAGE ? fragment - at : STAGE;
            if (size > plain + TAG - done) size = plain + TAG - done;
            if (!read_all(r->files[shard], r->stage, size, frame + FRAME_HEAD + (off_t)at, r->nowait)) return 0;
            size_t text = done < plain ? plain - done : 0;
            if (text > size) text = size;
            int all = from <= done && done + text <= upto;
            if (text && decrypt_update(r->context, all ? to + (done - from) : r->stage, &written, r->stage, (int)text) <= 0) return 0;
            if (!all) {
                size_t begin = from > done ? from : done, end = upto < done + text ? upto : done + text;
                if (begin < end) memcpy(to + (begin - from), r->stage + (begin - done), end - begin);
            }
            if (size > text) memcpy(tag + (done + text - plain), r->stage + text, size - text);
            at += size, done += size;
        }
    }
    return done == plain + TAG && context_control(r->context, SET_TAG, TAG, tag) > 0 && decrypt_final(r->context, r->stage, &written) > 0;
}

/* Open all shards and check that each has the expected header. */
static int open_all(span_reader *r, const char **paths, const unsigned char *headers) {
    unsigned char found[SHARD_HEADER];
    for (int i = 0; i < r->shards; i++) {
        r->files[i] = open_shard(paths[i], r->nowait);
        if (r->files[i] < 0) return 0;
        if (!read_all(r->files[i], found, SHARD_HEADER, 0, r->nowait)) return 0;
        if (memcmp(found, headers + i * SHARD_HEADER, SHARD_HEADER) != 0) return 0;
    }
    return 1;
}

/* span(paths, headers, key, binding, first, count, ends, plain, last_plain, start, stop, nowait)
   The arguments are described in native_read.py. */
static PyObject *read_span(PyObject *self, PyObject *arguments) {
    PyObject *names;
    const unsigned char *headers, *key, *binding;
    Py_ssize_t headers_size, key_size, binding_size, plain, last_plain, start, stop;
    unsigned long long first;
    int count, ends, nowait;
    const char *paths[MAX_SHARDS];
    (void)self;
    if (!PyArg_ParseTuple(arguments, "Oy#y#y#Kipnnnnp", &names, &headers, &headers_size, &key, &key_size, &binding,
                          &binding_size, &first, &count, &ends, &plain, &last_plain, &start, &stop, &nowait)) return NULL;
    Py_ssize_t shards = PyTuple_Size(names);
    if (shards < 0) return NULL;
    if (aes_256_gcm == NULL || shards < 1 || shards > MAX_SHARDS || headers_size != shards * SHARD_HEADER || key_size != KEY ||
        binding_size > MAX_BINDING || count < 1 || last_plain < 1 || last_plain > plain || plain > (1 << 30) ||
        plain > PY_SSIZE_T_MAX / count || start < 0 || start >= plain || start >= stop ||
        stop <= (count - 1) * plain || stop > (count - 1) * plain + last_plain) {
        PyErr_SetString(PyExc_ValueError, "invalid shards or sizes for a span");
        return NULL;
    }
    for (Py_ssize_t i = 0; i < shards; i++) {
        paths[i] = PyBytes_AsString(PyTuple_GetItem(names, i));
        if (paths[i] == NULL) return NULL;
    }
    PyObject *found = PyBytes_FromStringAndSize(NULL, stop - start);
    if (found == NULL) return NULL;
    unsigned char *to = (unsigned char *)PyBytes_AsString(found);
    span_reader r = {.shards = (int)shards, .nowait = nowait, .binding_size = (int)binding_size};
    for (int i = 0; i < MAX_SHARDS; i++) r.files[i] = -1;
    memcpy(r.binding, binding, (size_t)binding_size);
    int good;
    Py_BEGIN_ALLOW_THREADS
    r.stage = malloc(STAGE);
    r.context = context_new();
    good = r.stage && r.context && open_all(&r, paths, headers) && decrypt_init(r.context, aes_256_gcm, NULL, key, NULL) > 0;
    size_t whole = ((size_t)plain + TAG + (size_t)shards - 1) / (size_t)shards;
    for (int i = 0; good && i < count; i++) {
        size_t size = (size_t)(i == count - 1 ? last_plain : plain);
        off_t frame = SHARD_HEADER + (off_t)((first + (unsigned)i) * (FRAME_HEAD + whole));
        size_t from = i == 0 ? (size_t)start : 0, upto = i == count - 1 ? (size_t)(stop - i * plain) : size;
        size_t fragment = (size + TAG + (size_t)shards - 1) / (size_t)shards;
        good = read_segment(&r, first + (unsigned)i, ends && i == count - 1, frame, fragment, size, from, upto, to);
        to += upto - from;
    }
    for (int i = 0; i < r.shards; i++) if (r.files[i] >= 0) close(r.files[i]);
    if (r.context) context_free(r.context);
    free(r.stage);
    Py_END_ALLOW_THREADS
    if (good) return found;
    Py_DECREF(found);
    Py_RETURN_NONE;
}

/* cached(path, extents): Return the concatenated (offset, length) extents, or None unless all are cached. */
static PyObject *read_cached(PyObject *self, PyObject *arguments) {
    const char *path;
    PyObject *extents;
    off_t offsets[MAX_EXTENTS];
    size_t sizes[MAX_EXTENTS], total = 0;
    (void)self;
    if (!PyArg_ParseTuple(arguments, "yO", &path, &extents)) return NULL;
    Py_ssize_t count = PySequence_Size(extents);
    if (count < 0) return NULL;
    if (count > MAX_EXTENTS) Py_RETURN_NONE;
    for (Py_ssize_t i = 0; i < count; i++) {
        long long offset;
        Py_ssize_t size;
        PyObject *extent = PySequence_GetItem(extents, i);
        if (extent == NULL) return NULL;
        int good = PyArg_ParseTuple(extent, "Ln", &offset, &size);
        Py_DECREF(extent);
        if (!good) return NULL;
        if (offset < 0 || size < 0 || size > (1 << 30)) {
            PyErr_SetString(PyExc_ValueError, "an extent is negative or longer than 1 GiB");
            return NULL;
        }
        offsets[i] = (off_t)offset, sizes[i] = (size_t)size, total += (size_t)size;
    }
    PyObject *found = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)total);
    if (found == NULL) return NULL;
    unsigned char *to = (unsigned char *)PyBytes_AsString(found);
    int good;
    Py_BEGIN_ALLOW_THREADS
    int file = open_shard(path, 1);
    good = file >= 0;
    for (Py_ssize_t i = 0; good && i < count; to += sizes[i], i++) good = read_all(file, to, sizes[i], offsets[i], 1);
    if (file >= 0) close(file);
    Py_END_ALLOW_THREADS
    if (good) return found;
    Py_DECREF(found);
    Py_RETURN_NONE;
}

static PyMethodDef functions[] = {
    {"use", use, METH_VARARGS, "Resolve the cipher functions in a libcrypto."},
    {"span", read_span, METH_VARARGS, "Return a plaintext range of consecutive segments, or None on failure."},
    {"cached", read_cached, METH_VARARGS, "Return the joined extents of a file, or None unless all are cached."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_spans", NULL, -1, functions, NULL, NULL, NULL, NULL};
PyMODINIT_FUNC PyInit__spans(void) { return PyModule_Create(&module); }
