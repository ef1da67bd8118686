/* Does only the unavoidable work of large PUTs and GETs and prints the CPU time of each stage.
 *
 * Define K and M (the profile), LOCAL_SHARDS and TLS (0 or 1) when compiling. TLS is modelled by its cipher alone.
 * Each transfer has a thread and one reused buffer. The other shards go over TCP to threads that stand for peers.
 * The files are written to the current directory. The clients' CPU time is not counted.
 */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/sendfile.h>
#include <time.h>
#include <unistd.h>

#define REQUIRE(condition) ((condition) ? (void)0 : err(1, "%s", #condition))

enum { CLIENTS = 16, OBJECTS = 3, SEGMENTS = 16, SEGMENT = 1 << 20, RECORD = 16 << 10, TAG = 16 };
enum { FRAGMENT = (SEGMENT + TAG) / K };
enum stage { CLIENT_SOCKET, RECORDS, MD5, SHA256, CIPHER, PARITY, CHECKSUMS, PEER_SOCKETS, FILES, STAGES };
static const char *const STAGE_NAMES[] = {
    "client's socket", "TLS", "MD5", "SHA-256", "AES-GCM", "parity", "shard checksums", "peers' sockets", "files"};

typedef unsigned char byte;
void gf_gen_cauchy1_matrix(byte *matrix, int rows, int k);
void ec_init_tables(int k, int rows, byte *matrix, byte *tables);
void ec_encode_data(int length, int k, int rows, byte *tables, byte **data, byte **parity);
unsigned __int128 XXH3_128bits(const void *data, size_t length);

static const byte KEY[32], NONCE[12]; /* The data is not secret. */
static byte tables[32 * K * M];
static bool is_put;
static atomic_long nanoseconds[STAGES];

struct link {
    long transfer;
    int shard, near_end, far_end;
    pthread_t thread;
};

/* Adds this thread's CPU time since the previous call to a stage. */
static void charge(enum stage stage) {
    static _Thread_local long previous;
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    long now = time.tv_sec * 1000000000 + time.tv_nsec;
    nanoseconds[stage] += now - previous;
    previous = now;
}

static void receive(int socket, byte *data, long size) { REQUIRE(recv(socket, data, size, MSG_WAITALL) == size); }
static void write_all(int descriptor, const byte *data, long size) { REQUIRE(write(descriptor, data, size) == size); }

static void start(struct link *link, void *(*far_side)(void *)) {
    struct sockaddr_in loopback = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *address = (struct sockaddr *)&loopback;
    socklen_t size = sizeof loopback;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    REQUIRE(!bind(listener, address, size) && !listen(listener, 1) && !getsockname(listener, address, &size));
    REQUIRE(!connect(link->near_end = socket(AF_INET, SOCK_STREAM, 0), address, size));
    REQUIRE((link->far_end = accept(listener, NULL, NULL)) >= 0 && !close(listener));
    REQUIRE(!pthread_create(&link->thread, NULL, far_side, link));
}

static int open_shard(const struct link *link, int object) {
    char name[64];
    snprintf(name, sizeof name, "%ld.%d.%d", link->transfer, object, link->shard);
    return open(name, is_put ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY, 0600);
}

static void close_shard(int file) {
    if (is_put) {
        int directory = open(".", O_RDONLY);
        REQUIRE(!fdatasync(file) && !fsync(directory) && !close(directory));
    }
    close(file);
    charge(FILES);
}

static void *client(void *argument) {
    static byte body[SEGMENT];
    int socket = ((struct link *)argument)->far_end;
    for (int segment = 0; segment < OBJECTS * SEGMENTS; segment++)
        if (is_put) write_all(socket, body, SEGMENT);
        else REQUIRE(recv(socket, body, SEGMENT, MSG_WAITALL | MSG_TRUNC) == SEGMENT);
    return NULL;
}

static void *peer(void *argument) {
    struct link *link = argument;
    byte fragment[FRAGMENT];
    for (int object = 0; object < OBJECTS; object++) {
        int file = open_shard(link, object);
        for (int segment = 0; segment < SEGMENTS; segment++) {
            if (is_put) receive(link->far_end, fragment, FRAGMENT);
            else REQUIRE(sendfile(link->far_end, file, NULL, FRAGMENT) == FRAGMENT);
            charge(PEER_SOCKETS);
            if (is_put) write_all(file, fragment, FRAGMENT);
            charge(FILES);
        }
        close_shard(file);
    }
    return NULL;
}

/* Encrypts or decrypts a segment in place. Its tag follows it. */
static void apply_cipher(EVP_CIPHER_CTX *cipher, byte *data) {
    int size;
    REQUIRE(EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, KEY, NONCE, is_put));
    REQUIRE(is_put || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG, data + SEGMENT));
    REQUIRE(EVP_CipherUpdate(cipher, data, &size, data, SEGMENT) && EVP_CipherFinal_ex(cipher, data, &size));
    REQUIRE(!is_put || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG, data + SEGMENT));
    charge(CIPHER);
}

/* Applies AES-GCM to a segment in records of 16 KiB, which costs the same in both directions. */
static void apply_tls(EVP_CIPHER_CTX *cipher, byte *data) {
    int size;
    REQUIRE(EVP_EncryptInit_ex(cipher, EVP_aes_256_gcm(), NULL, KEY, NULL));
    for (byte *record = data; record < data + SEGMENT; record += RECORD) {
        REQUIRE(EVP_EncryptInit_ex(cipher, NULL, NULL, NULL, NONCE));
        REQUIRE(EVP_EncryptUpdate(cipher, record, &size, record, RECORD) && EVP_EncryptFinal_ex(cipher, record, &size));
    }
    charge(RECORDS);
}

static void put_segment(int socket, const int *shards, EVP_CIPHER_CTX *cipher, byte *data) {
    byte digest[EVP_MAX_MD_SIZE], *fragments[K + M];
    receive(socket, data, SEGMENT);
    charge(CLIENT_SOCKET);
    if (TLS) apply_tls(cipher, data);
    REQUIRE(EVP_Digest(data, SEGMENT, digest, NULL, EVP_md5(), NULL));
    charge(MD5);
    REQUIRE(EVP_Digest(data, SEGMENT, digest, NULL, EVP_sha256(), NULL));
    charge(SHA256);
    apply_cipher(cipher, data);
    for (int shard = 0; shard < K + M; shard++) fragments[shard] = data + shard * FRAGMENT;
    ec_encode_data(FRAGMENT, K, M, tables, fragments, fragments + K);
    charge(PARITY);
    for (int shard = 0; shard < K + M; shard++) {
        XXH3_128bits(fragments[shard], FRAGMENT);
        charge(CHECKSUMS);
        write_all(shards[shard], fragments[shard], FRAGMENT);
        charge(shard < LOCAL_SHARDS ? FILES : PEER_SOCKETS);
    }
}

static void get_segment(int socket, const int *shards, EVP_CIPHER_CTX *cipher, byte *data) {
    for (int shard = 0; shard < K; shard++) {
        if (shard < LOCAL_SHARDS) REQUIRE(read(shards[shard], data + shard * FRAGMENT, FRAGMENT) == FRAGMENT);
        else receive(shards[shard], data + shard * FRAGMENT, FRAGMENT);
        charge(shard < LOCAL_SHARDS ? FILES : PEER_SOCKETS);
    }
    apply_cipher(cipher, data);
    if (TLS) apply_tls(cipher, data);
    write_all(socket, data, SEGMENT);
    charge(CLIENT_SOCKET);
}

static void *transfer(void *number) {
    byte data[(K + M) * FRAGMENT];
    struct link to_client, links[K + M];
    int count = is_put ? K + M : K, shards[K + M];
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    start(&to_client, client);
    for (int shard = 0; shard < count; shard++) {
        links[shard] = (struct link){.transfer = (long)number, .shard = shard};
        if (shard >= LOCAL_SHARDS) start(&links[shard], peer);
    }
    for (int object = 0; object < OBJECTS; object++) {
        for (int shard = 0; shard < count; shard++)
            shards[shard] = shard < LOCAL_SHARDS ? open_shard(&links[shard], object) : links[shard].near_end;
        charge(FILES);
        for (int segment = 0; segment < SEGMENTS; segment++)
            (is_put ? put_segment : get_segment)(to_client.near_end, shards, cipher, data);
        for (int shard = 0; shard < count && shard < LOCAL_SHARDS; shard++) close_shard(shards[shard]);
    }
    for (int shard = LOCAL_SHARDS; shard < count; shard++) pthread_join(links[shard].thread, NULL);
    pthread_join(to_client.thread, NULL);
    EVP_CIPHER_CTX_free(cipher);
    return NULL;
}

static void measure(bool put) {
    pthread_t threads[CLIENTS];
    is_put = put;
    for (long number = 0; number < CLIENTS; number++)
        REQUIRE(!pthread_create(&threads[number], NULL, transfer, (void *)number));
    for (int number = 0; number < CLIENTS; number++) pthread_join(threads[number], NULL);
    for (int stage = 0; stage < STAGES; stage++) {
        double milliseconds_per_mib = atomic_exchange(&nanoseconds[stage], 0) / 1e6 / (CLIENTS * OBJECTS * SEGMENTS);
        printf("%s,%s,%f\n", put ? "PUT" : "GET", STAGE_NAMES[stage], milliseconds_per_mib);
    }
}

int main(void) {
    byte matrix[(K + M) * K];
    gf_gen_cauchy1_matrix(matrix, K + M, K);
    ec_init_tables(K, M, matrix + K * K, tables);
    measure(true);
    measure(false);
}
