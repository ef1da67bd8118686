/* Decrypts segments from local shard files or from received fragments, without holding the GIL. It also reads raw
   extents from the page cache, and finds out whether they are there. The extension is optional; see dataplane/shards/reading/spans.py.

   Data passes through a staging buffer that fits in the CPU cache. The AES-GCM tags authenticate every byte that is
   returned, so frame checksums are not verified here. On any failure the result is None, and the Python path uses the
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
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { MAX_SHARDS = 32, MAX_BINDING = 63, KEY = 32, NONCE = 12, TAG = 16, SHARD_HEADER = 64, FRAME_HEAD = 20 };
enum { MAX_EXTENTS = 64, STAGE = (64 << 10) + TAG, SET_TAG = 0x11 /* EVP_CTRL_AEAD_SET_TAG */ };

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
    void *(*fetch_cipher)(void *, const char *, const char *);
    const void *(*built_in)(void);
    *(void **)&fetch_cipher = dlsym(library, "EVP_CIPHER_fetch"); /* In OpenSSL 3, this avoids a lookup per call. */
    *(void **)&built_in = dlsym(library, "EVP_aes_256_gcm");
    const void *cipher = fetch_cipher != NULL ? fetch_cipher(NULL, "AES-256-GCM", NULL) : built_in != NULL ? built_in() : NULL;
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
    const Py_buffer *fragments; /* The fragments of one segment, or NULL if the files are read. */
    off_t offset;               /* The position of the current segment's fragment in each file. */
    size_t fragment, chunk;     /* The size of that fragment, and of a chunk's plaintext. */
    unsigned char *stage;
    cipher_context *context;
    unsigned char binding[MAX_BINDING + 1];
    int binding_size;
} span_reader;

static size_t least(size_t a, size_t b) { return a < b ? a : b; }

static size_t fragment_size(const span_reader *r, size_t plain) {
    return (plain + (plain + r->chunk - 1) / r->chunk * TAG + (size_t)r->shards - 1) / (size_t)r->shards;
}

/* Return the address of the concatenated fragments' bytes from `at`, or NULL. `size` is lowered to their number. */
static const unsigned char *fetch(span_reader *r, size_t at, size_t *size) {
    size_t shard = at / r->fragment, within = at % r->fragment;
    *size = least(least(*size, STAGE), r->fragment - within);
    if (r->fragments != NULL) return (const unsigned char *)r->fragments[shard].buf + within;
    return read_all(r->files[shard], r->stage, *size, r->offset + (off_t)within, r->nowait) ? r->stage : NULL;
}

/* Authenticate the chunk that has a segment's plaintext bytes [begin, end), and write those within [from, upto) to
   their place in `to`. The concatenated fragments contain each chunk's ciphertext and tag, and then padding. */
static int read_chunk(span_reader *r, uint64_t segment, int last, size_t begin, size_t end, size_t from, size_t upto,
                      unsigned char *to) {
    unsigned char nonce[NONCE], tag[TAG];
    size_t number = begin / r->chunk;
    int written;
    for (int i = 0; i < 4; i++) nonce[3 - i] = (unsigned char)(number >> (8 * i));
    for (int i = 0; i < 8; i++) nonce[NONCE - 1 - i] = (unsigned char)(segment >> (8 * i));
    r->binding[r->binding_size] = last ? 1 : 0;
    if (decrypt_init(r->context, NULL, NULL, NULL, nonce) <= 0) return 0;
    if (decrypt_update(r->context, NULL, &written, r->binding, r->binding_size + 1) <= 0) return 0;
    for (size_t done = begin; done < end + TAG;) {
        size_t size = end + TAG - done;
        const unsigned char *data = fetch(r, done + number * TAG, &size);
        if (data == NULL) return 0;
        size_t text = done < end ? least(end - done, size) : 0;
        int all = from <= done && done + text <= upto;
        if (text && decrypt_update(r->context, all ? to + (done - from) : r->stage, &written, data, (int)text) <= 0) return 0;
        size_t first = from > done ? from : done, stop = least(upto, done + text);
        if (!all && first < stop) memcpy(to + (first - from), r->stage + (first - done), stop - first);
        if (size > text) memcpy(tag + (done + text - end), data + text, size - text);
        done += size;
    }
    return context_control(r->context, SET_TAG, TAG, tag) > 0 && decrypt_final(r->context, r->stage, &written) > 0;
}

/* Write the plaintext bytes [from, upto) of a segment of `plain` bytes to `to`. Only their chunks are read. */
static int read_segment(span_reader *r, uint64_t segment, int last, size_t plain, size_t from, size_t upto, unsigned char *to) {
    r->fragment = fragment_size(r, plain);
    for (size_t begin = from / r->chunk * r->chunk; begin < upto; begin += r->chunk) {
        size_t end = least(begin + r->chunk, plain);
        if (!read_chunk(r, segment, last && end == plain, begin, end, from, upto, to)) return 0;
    }
    return 1;
}

/* Check the arguments that all reads have, and store them. A `chunk` of 0 stands for a whole segment. */
static int configure(span_reader *r, Py_ssize_t shards, Py_ssize_t key_size, const unsigned char *binding,
                     Py_ssize_t binding_size, Py_ssize_t chunk, Py_ssize_t plain) {
    if (aes_256_gcm == NULL || shards < 1 || shards > MAX_SHARDS || key_size != KEY || binding_size > MAX_BINDING ||
        plain < 1 || plain > (1 << 30) || chunk < 0 || chunk > (1 << 30)) return 0;
    r->shards = (int)shards, r->chunk = (size_t)(chunk ? chunk : plain), r->binding_size = (int)binding_size;
    memcpy(r->binding, binding, (size_t)binding_size);
    for (int i = 0; i < MAX_SHARDS; i++) r->files[i] = -1;
    return 1;
}

static int start_reader(span_reader *r, const unsigned char *key) {
    r->stage = malloc(STAGE);
    r->context = context_new();
    return r->stage && r->context && decrypt_init(r->context, aes_256_gcm, NULL, key, NULL) > 0;
}

static void stop_reader(span_reader *r) {
    for (int i = 0; i < r->shards; i++) if (r->files[i] >= 0) close(r->files[i]);
    if (r->context) context_free(r->context);
    free(r->stage);
}

static PyObject *invalid(void) { return PyErr_Format(PyExc_ValueError, "invalid shards or sizes for a span"); }

static PyObject *result_or_none(PyObject *result, int good) {
    if (good) return result;
    Py_DECREF(result);
    Py_RETURN_NONE;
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

/* span(paths, headers, key, binding, chunk, first, count, ends, plain, last_plain, start, stop, nowait)
   The arguments are described in native_read.py. */
static PyObject *read_span(PyObject *self, PyObject *arguments) {
    PyObject *names;
    const unsigned char *headers, *key, *binding;
    Py_ssize_t headers_size, key_size, binding_size, chunk, plain, last_plain, start, stop;
    unsigned long long first;
    int count, ends, good;
    const char *paths[MAX_SHARDS];
    span_reader r = {.fragments = NULL};
    (void)self;
    if (!PyArg_ParseTuple(arguments, "O!y#y#y#nKipnnnnp", &PyTuple_Type, &names, &headers, &headers_size, &key, &key_size,
                          &binding, &binding_size, &chunk, &first, &count, &ends, &plain, &last_plain, &start, &stop,
                          &r.nowait)) return NULL;
    if (!configure(&r, PyTuple_Size(names), key_size, binding, binding_size, chunk, plain) ||
        headers_size != r.shards * SHARD_HEADER || count < 1 || last_plain < 1 || last_plain > plain ||
        plain > PY_SSIZE_T_MAX / count || start < 0 || start >= plain || start >= stop ||
        stop <= (count - 1) * plain || stop > (count - 1) * plain + last_plain) return invalid();
    for (int i = 0; i < r.shards; i++) {
        paths[i] = PyBytes_AsString(PyTuple_GetItem(names, i));
        if (paths[i] == NULL) return NULL;
    }
    PyObject *found = PyBytes_FromStringAndSize(NULL, stop - start);
    if (found == NULL) return NULL;
    unsigned char *to = (unsigned char *)PyBytes_AsString(found);
    Py_BEGIN_ALLOW_THREADS
    good = open_all(&r, paths, headers) && start_reader(&r, key);
    size_t frame = FRAME_HEAD + fragment_size(&r, (size_t)plain);
    for (int i = 0; good && i < count; i++) {
        size_t size = (size_t)(i == count - 1 ? last_plain : plain);
        size_t from = i == 0 ? (size_t)start : 0, upto = i == count - 1 ? (size_t)(stop - i * plain) : size;
        r.offset = (off_t)(SHARD_HEADER + (first + (unsigned)i) * frame + FRAME_HEAD);
        good = read_segment(&r, first + (unsigned)i, ends && i == count - 1, size, from, upto, to);
        to += upto - from;
    }
    stop_reader(&r);
    Py_END_ALLOW_THREADS
    return result_or_none(found, good);
}

/* segment(fragments, key, binding, chunk, index, last, plain, start, stop): see native_read.py. */
static PyObject *open_segment(PyObject *self, PyObject *arguments) {
    PyObject *items, *found = NULL;
    const unsigned char *key, *binding;
    Py_ssize_t key_size, binding_size, chunk, plain, start, stop;
    unsigned long long index;
    int last, held = 0, good = 1;
    Py_buffer fragments[MAX_SHARDS];
    span_reader r = {.fragments = fragments};
    (void)self;
    if (!PyArg_ParseTuple(arguments, "O!y#y#nKpnnn", &PyTuple_Type, &items, &key, &key_size, &binding, &binding_size,
                          &chunk, &index, &last, &plain, &start, &stop)) return NULL;
    if (!configure(&r, PyTuple_Size(items), key_size, binding, binding_size, chunk, plain) || start < 0 || start >= stop ||
        stop > plain) return invalid();
    for (; held < r.shards && PyObject_GetBuffer(PyTuple_GetItem(items, held), &fragments[held], PyBUF_SIMPLE) == 0; held++)
        good &= (size_t)fragments[held].len == fragment_size(&r, (size_t)plain);
    if (held == r.shards) found = good ? PyBytes_FromStringAndSize(NULL, stop - start) : invalid();
    if (found != NULL) {
        unsigned char *to = (unsigned char *)PyBytes_AsString(found);
        Py_BEGIN_ALLOW_THREADS
        good = start_reader(&r, key) && read_segment(&r, index, last, (size_t)plain, (size_t)start, (size_t)stop, to);
        stop_reader(&r);
        Py_END_ALLOW_THREADS
        found = result_or_none(found, good);
    }
    while (held > 0) PyBuffer_Release(&fragments[--held]);
    return found;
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
    return result_or_none(found, good);
}

/* Return whether the page cache has valid data for all of a file's bytes [offset, offset + size). */
static int is_resident(int file, off_t offset, size_t size) {
    unsigned char pages[4096];
    size_t page = (size_t)sysconf(_SC_PAGESIZE), skipped = (size_t)offset % page, count = (skipped + size + page - 1) / page;
    void *mapping = count <= sizeof pages ? mmap(NULL, count * page, PROT_READ, MAP_SHARED, file, offset - (off_t)skipped) : MAP_FAILED;
    if (mapping == MAP_FAILED) return 0;
    int resident = mincore(mapping, count * page, pages) == 0;
    munmap(mapping, count * page);
    for (size_t i = 0; resident && i < count; i++) resident = pages[i] & 1;
    return resident;
}

/* open_cached(path, offset, size): Return a descriptor of the file if that range is in the page cache, or else -1. */
static PyObject *open_cached(PyObject *self, PyObject *arguments) {
    const char *path;
    long long offset;
    Py_ssize_t size;
    struct stat status;
    (void)self;
    if (!PyArg_ParseTuple(arguments, "yLn", &path, &offset, &size)) return NULL;
    int file = offset < 0 || size < 1 || size > (1 << 30) ? -1 : open_shard(path, 1);
    /* For a file of another account, the kernel may claim that every page is resident. */
    if (file >= 0 && !(fstat(file, &status) == 0 && status.st_uid == geteuid() && is_resident(file, (off_t)offset, (size_t)size))) {
        close(file);
        file = -1;
    }
    return PyLong_FromLong(file);
}

static PyMethodDef functions[] = {
    {"open_cached", open_cached, METH_VARARGS, "Open a file if a range of it is in the page cache, or return -1."},
    {"use", use, METH_VARARGS, "Resolve the cipher functions in a libcrypto."},
    {"span", read_span, METH_VARARGS, "Return a plaintext range of consecutive segments, or None on failure."},
    {"segment", open_segment, METH_VARARGS, "Return a plaintext range of a segment's data fragments, or None on failure."},
    {"cached", read_cached, METH_VARARGS, "Return the joined extents of a file, or None unless all are cached."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_spans", NULL, -1, functions, NULL, NULL, NULL, NULL};
PyMODINIT_FUNC PyInit__spans(void) { return PyModule_Create(&module); }
