/*
 * The fault-injection shim of `streamkeeper torture`. It simulates power loss, a full disk and fsync failures. It is loaded
 * with LD_PRELOAD and intercepts libc's file I/O calls, so it works the same way for any broker.
 *
 * STREAMKEEPER_MACHINE_DATA is the broker's data directory. STREAMKEEPER_MACHINE is the shim's working directory, containing:
 * - `synced`: a shadow copy of the data that would survive a power loss. Syncing a file copies its contents there, and
 *   syncing a directory copies its entries. No other call does, so writes with O_SYNC or O_DSYNC count as unsynced. The real
 *   fsync is never called, because only the process is killed, not the host. Files are identified by inode and birth time,
 *   so they can be renamed. If the process is killed during a sync, only some pages are copied, as on a real disk. When the
 *   harness rebuilds the data directory from the shadow copy, it adds some of the unsynced writes.
 * - `orders`: the control file, which the harness may change at any time. See `control` below.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#define PATH_BYTES 4096
#define PAGE 4096
#define CHUNK (64 * PAGE)

/* Declares `real`, the libc function with this name, and looks it up on first use. */
#define REAL(name) \
    static __typeof__(name) *real; \
    if (!real) real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

static char data_dir[PATH_BYTES];
static size_t data_dir_len;
static char synced_dir[PATH_BYTES];
static volatile struct {
    /* The maximum total size of the files in the data directory, or UINT64_MAX for no limit. A write that would exceed it
     * is shortened to fit, or fails with ENOSPC if nothing fits. Writes that bypass libc go unnoticed until the directory
     * is next measured. */
    uint64_t limit;
    /* If set, the next sync of a file fails with EIO. As with a real disk, the dirty pages are then dropped: they still read
     * back, but later syncs skip them unless they are rewritten. Only a power loss reveals that they were never stored. */
    uint64_t fail_sync;
} *control;
/* Whether a failed sync has dropped pages of any file. A snapshot of such a file is kept as `synced/ID.forgotten`. */
static volatile int has_dropped_pages;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void init_shim(void) {
    const char *shim_dir = getenv("STREAMKEEPER_MACHINE"), *data = getenv("STREAMKEEPER_MACHINE_DATA");
    char path[PATH_BYTES];
    if (!shim_dir || !data || strlen(shim_dir) > PATH_BYTES - 256 || !realpath(data, data_dir)) return;
    data_dir_len = strlen(data_dir);

    snprintf(path, sizeof path, "%s/synced", shim_dir);
    if (!access(path, F_OK)) strcpy(synced_dir, path);

    snprintf(path, sizeof path, "%s/orders", shim_dir);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    void *mapped = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped != MAP_FAILED) control = mapped;
    if (fd >= 0) close(fd);

    /* A sync may have failed in an earlier broker process. */
    DIR *dir = opendir(synced_dir);
    for (struct dirent *entry; dir && (entry = readdir(dir));) has_dropped_pages |= strstr(entry->d_name, ".forgotten") != 0;
    if (dir) closedir(dir);

    /* The harness checks for this file, because a statically linked broker does not load the shim. */
    snprintf(path, sizeof path, "%s/loaded", shim_dir);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) close(fd);
}

static int has_limit(void) {
    return control && control->limit != UINT64_MAX;
}

static int is_in_data_dir(const char *path) {
    return data_dir_len && !strncmp(path, data_dir, data_dir_len) &&
           (path[data_dir_len] == '/' || path[data_dir_len] == '\0');
}

/* Whether `fd` refers to a file in the data directory, whichever path was used to open it. */
static int is_data_file(int fd) {
    char link[64], path[PATH_BYTES];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path - 1);
    if (len <= 0) return 0;
    path[len] = '\0';
    return is_in_data_dir(path);
}

/* ---- Power loss and fsync failures ---- */

/* Formats a file's inode and birth time into `id`, which is its name in the shadow copy. */
static int file_id(int dir, const char *name, int flags, char *id, size_t size, struct statx *info) {
    if (statx(dir, name, flags | AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS | STATX_BTIME, info)) return -1;
    int has_birth = (info->stx_mask & STATX_BTIME) != 0;
    snprintf(id, size, "%llu-%lld-%u", (unsigned long long)info->stx_ino,
             has_birth ? (long long)info->stx_btime.tv_sec : 0LL, has_birth ? info->stx_btime.tv_nsec : 0U);
    return 0;
}

/* Reads `len` bytes, padding with zeros beyond the end of the file. */
static void read_padded(int fd, char *bytes, size_t len, off_t at) {
    ssize_t got = fd < 0 ? 0 : pread(fd, bytes, len, at);
    if (got < 0) got = 0;
    memset(bytes + got, 0, len - (size_t)got);
}

static void dropped_pages_path(char *path, size_t size, const char *id) {
    snprintf(path, size, "%s/%s.forgotten", synced_dir, id);
}

/* Called after a write. A rewritten page is dirty again, so the next sync must not skip it. To ensure that, this changes the
 * page's first byte in the snapshot of dropped pages. An offset of -1 means the current file position. Returns `len`. */
static ssize_t after_write(int fd, off_t at, ssize_t len) {
    if (!has_dropped_pages || len <= 0 || !is_data_file(fd)) return len;
    char id[80], path[PATH_BYTES + 128], first;
    struct statx info;
    int error = errno;
    if (file_id(fd, "", AT_EMPTY_PATH, id, sizeof id, &info)) return len;
    dropped_pages_path(path, sizeof path, id);
    int dropped = open(path, O_RDWR | O_CLOEXEC);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int from = dropped < 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (at < 0) at = lseek(fd, 0, SEEK_CUR) - len;
    for (off_t page = at - at % PAGE; from >= 0 && page < at + len; page += PAGE) {
        read_padded(from, &first, 1, page);
        first = (char)~first;
        if (pwrite(dropped, &first, 1, page) < 0) abort();
    }
    if (from >= 0) close(from);
    if (dropped >= 0) close(dropped);
    errno = error;
    return len;
}

/* Copies the changed pages of a range, except those that a failed sync dropped and that have not been rewritten since. */
static void sync_range(int from, int to, int dropped, off_t at, off_t end) {
    static char now[CHUNK], before[CHUNK], clean[CHUNK];
    while (at < end) {
        size_t want = end - at < CHUNK ? (size_t)(end - at) : CHUNK;
        ssize_t got = pread(from, now, want, at);
        if (got <= 0) return;
        read_padded(to, before, (size_t)got, at);
        read_padded(dropped, clean, (size_t)got, at);
        for (ssize_t page = 0; page < got; page += PAGE) {
            size_t len = got - page < PAGE ? (size_t)(got - page) : PAGE;
            if (!memcmp(now + page, before + page, len)) continue;
            if (dropped >= 0 && !memcmp(now + page, clean + page, len)) continue;
            if (pwrite(to, now + page, len, at + page) < 0) abort();
        }
        at += got;
    }
}

/* Copies a file to the shadow copy or, if the sync fails, to its snapshot of dropped pages. Preserves holes. */
static void sync_contents(int fd, const char *id, off_t size, int sync_failed) {
    char path[PATH_BYTES + 128];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int from = open(path, O_RDONLY | O_CLOEXEC);
    dropped_pages_path(path, sizeof path, id);
    int dropped = sync_failed || !has_dropped_pages ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (!sync_failed) snprintf(path, sizeof path, "%s/%s", synced_dir, id);
    int to = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (from < 0 || to < 0 || ftruncate(to, size)) abort();
    for (off_t at = 0; at < size;) {
        off_t data = lseek(from, at, SEEK_DATA);
        if (data < 0 || data > size) data = size;
        if (data > at) fallocate(to, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, data - at);
        off_t hole = data < size ? lseek(from, data, SEEK_HOLE) : size;
        if (hole < 0 || hole > size) hole = size;
        sync_range(from, to, dropped, data, hole);
        at = hole;
    }
    close(from);
    close(to);
    if (dropped >= 0) close(dropped);
}

/* Saves a directory's entries to the shadow copy, one line per entry: id, type and name. */
static void sync_entries(int fd, const char *id) {
    char path[PATH_BYTES + 128], new_path[PATH_BYTES + 128];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    DIR *dir = opendir(path);
    snprintf(new_path, sizeof new_path, "%s/new", synced_dir);
    FILE *out = fopen(new_path, "we");
    if (!dir || !out) abort();
    for (struct dirent *entry; (entry = readdir(dir));) {
        char entry_id[80];
        struct statx info;
        if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
        if (file_id(dirfd(dir), entry->d_name, 0, entry_id, sizeof entry_id, &info)) continue;
        fprintf(out, "%s %c %s\n", entry_id, S_ISDIR(info.stx_mode) ? 'd' : 'f', entry->d_name);
    }
    closedir(dir);
    snprintf(path, sizeof path, "%s/%s", synced_dir, id);
    if (fclose(out) || rename(new_path, path)) abort();
}

/* Linux reports a writeback error once to each open file description that existed at the time (see EIO in fsync(2)). The
 * pending error is stored with F_SETSIG, because that value belongs to the description and has no effect on these files. */
static void set_pending_errors(const struct statx *failed) {
    DIR *dir = opendir("/proc/self/fd");
    if (!dir) abort();
    for (struct dirent *entry; (entry = readdir(dir));) {
        struct stat info;
        int fd = atoi(entry->d_name);
        if (!fstat(fd, &info) && info.st_ino == failed->stx_ino && is_data_file(fd)) fcntl(fd, F_SETSIG, SIGIO);
    }
    closedir(dir);
}

static int take_pending_error(int fd) {
    return fcntl(fd, F_GETSIG) == SIGIO && !fcntl(fd, F_SETSIG, 0);
}

/* Replaces the real fsync. */
static int simulate_sync(int fd) {
    char id[80];
    struct statx info;
    if (file_id(fd, "", AT_EMPTY_PATH, id, sizeof id, &info)) return -1;
    if (!is_data_file(fd)) return 0;
    int error = errno, fails = 0;
    pthread_mutex_lock(&lock);
    if (S_ISDIR(info.stx_mode)) {
        sync_entries(fd, id);
    } else if (S_ISREG(info.stx_mode)) {
        fails = control && control->fail_sync;
        if (fails) control->fail_sync = 0, has_dropped_pages = 1;
        sync_contents(fd, id, (off_t)info.stx_size, fails);
        if (fails) set_pending_errors(&info);
        fails |= take_pending_error(fd);
    }
    pthread_mutex_unlock(&lock);
    errno = fails ? EIO : error;
    return fails ? -1 : 0;
}

int fsync(int fd) {
    REAL(fsync);
    return synced_dir[0] ? simulate_sync(fd) : real(fd);
}

int fdatasync(int fd) {
    REAL(fdatasync);
    return synced_dir[0] ? simulate_sync(fd) : real(fd);
}

/* This call only starts writeback and guarantees no durability, so it copies nothing. */
int sync_file_range(int fd, off64_t offset, off64_t len, unsigned int flags) {
    REAL(sync_file_range);
    return synced_dir[0] ? 0 : real(fd, offset, len, flags);
}

/* Finds the file that is mapped at `address` and syncs it. */
int msync(void *address, size_t len, int flags) {
    REAL(msync);
    if (!synced_dir[0]) return real(address, len, flags);
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[PATH_BYTES + 128];
    while (maps && fgets(line, sizeof line, maps)) {
        unsigned long start, end;
        char *path = strchr(line, '/');
        if (!path || sscanf(line, "%lx-%lx", &start, &end) != 2) continue;
        if ((uintptr_t)address < start || (uintptr_t)address >= end) continue;
        path[strcspn(path, "\n")] = '\0';
        int fd = is_in_data_dir(path) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
        if (fd >= 0) {
            simulate_sync(fd);
            close(fd);
        }
        break;
    }
    if (maps) fclose(maps);
    return 0;
}

/* ---- Full disk ---- */

/* An upper bound on the total file size. It is exact after a measurement. Truncations and deletions show at the next one. */
static uint64_t used;
static int is_measured;

static uint64_t directory_size(const char *path) {
    uint64_t sum = 0;
    DIR *dir = opendir(path);
    for (struct dirent *entry; dir && (entry = readdir(dir));) {
        struct stat info;
        char inner[PATH_BYTES];
        if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
        if (fstatat(dirfd(dir), entry->d_name, &info, AT_SYMLINK_NOFOLLOW)) continue;
        if (!S_ISDIR(info.st_mode)) sum += (uint64_t)info.st_size;
        else if (snprintf(inner, sizeof inner, "%s/%s", path, entry->d_name) < PATH_BYTES) sum += directory_size(inner);
    }
    if (dir) closedir(dir);
    return sum;
}

/* Reserves up to `bytes` of disk space and returns the amount reserved. */
static uint64_t reserve(uint64_t bytes) {
    int error = errno;
    pthread_mutex_lock(&lock);
    if (!is_measured || used + bytes > control->limit) {
        used = directory_size(data_dir);
        is_measured = 1;
    }
    uint64_t left = control->limit > used ? control->limit - used : 0;
    uint64_t reserved = bytes < left ? bytes : left;
    used += reserved;
    pthread_mutex_unlock(&lock);
    errno = error;
    return reserved;
}

/* Returns how many bytes of a write fit, or -1 with ENOSPC if none do. An offset of -1 means the current file position. */
static ssize_t reserve_write(int fd, size_t len, off_t at) {
    struct stat info;
    if (!has_limit() || !len || fstat(fd, &info) || !S_ISREG(info.st_mode) || !is_data_file(fd)) return (ssize_t)len;
    if (at < 0) at = fcntl(fd, F_GETFL) & O_APPEND ? info.st_size : lseek(fd, 0, SEEK_CUR);
    off_t growth = at + (off_t)len - info.st_size;
    if (growth <= 0) return (ssize_t)len;
    uint64_t missing = (uint64_t)growth - reserve((uint64_t)growth);
    if (missing < len) return (ssize_t)(len - missing);
    errno = ENOSPC;
    return -1;
}

/* Reserves the space to grow a file to `len` bytes, for calls that cannot partly succeed. Returns 0 with ENOSPC if it fails. */
static int reserve_length(int fd, off_t len) {
    struct stat info;
    if (!has_limit() || fstat(fd, &info) || !S_ISREG(info.st_mode) || len <= info.st_size || !is_data_file(fd)) return 1;
    uint64_t growth = (uint64_t)(len - info.st_size);
    if (reserve(growth) == growth) return 1;
    errno = ENOSPC;
    return 0;
}

static size_t iovec_length(const struct iovec *parts, int count) {
    size_t sum = 0;
    for (int part = 0; part < count; part++) sum += parts[part].iov_len;
    return sum;
}

ssize_t write(int fd, const void *bytes, size_t len) {
    REAL(write);
    ssize_t fits = reserve_write(fd, len, -1);
    return fits < 0 ? -1 : after_write(fd, -1, real(fd, bytes, (size_t)fits));
}

#define PWRITE(name, offset_type) \
    ssize_t name(int fd, const void *bytes, size_t len, offset_type at) { \
        REAL(name); \
        ssize_t fits = reserve_write(fd, len, at); \
        return fits < 0 ? -1 : after_write(fd, at, real(fd, bytes, (size_t)fits, at)); \
    }
PWRITE(pwrite, off_t)
PWRITE(pwrite64, off64_t)

ssize_t writev(int fd, const struct iovec *parts, int count) {
    REAL(writev);
    ssize_t len = (ssize_t)iovec_length(parts, count), fits = reserve_write(fd, (size_t)len, -1);
    if (fits == len) return after_write(fd, -1, real(fd, parts, count));
    errno = ENOSPC;
    return -1;
}

#define PWRITEV(name, offset_type) \
    ssize_t name(int fd, const struct iovec *parts, int count, offset_type at) { \
        REAL(name); \
        ssize_t len = (ssize_t)iovec_length(parts, count), fits = reserve_write(fd, (size_t)len, at); \
        if (fits == len) return after_write(fd, at, real(fd, parts, count, at)); \
        errno = ENOSPC; \
        return -1; \
    }
PWRITEV(pwritev, off_t)
PWRITEV(pwritev64, off64_t)

#define FTRUNCATE(name, offset_type) \
    int name(int fd, offset_type len) { \
        REAL(name); \
        return reserve_length(fd, len) ? real(fd, len) : -1; \
    }
FTRUNCATE(ftruncate, off_t)
FTRUNCATE(ftruncate64, off64_t)

#define FALLOCATE(name, offset_type) \
    int name(int fd, int mode, offset_type at, offset_type len) { \
        REAL(name); \
        int extends = !(mode & FALLOC_FL_KEEP_SIZE); \
        return !extends || reserve_length(fd, at + len) ? real(fd, mode, at, len) : -1; \
    }
FALLOCATE(fallocate, off_t)
FALLOCATE(fallocate64, off64_t)

#define POSIX_FALLOCATE(name, offset_type) \
    int name(int fd, offset_type at, offset_type len) { \
        REAL(name); \
        return reserve_length(fd, at + len) ? real(fd, at, len) : ENOSPC; \
    }
POSIX_FALLOCATE(posix_fallocate, off_t)
POSIX_FALLOCATE(posix_fallocate64, off64_t)

ssize_t copy_file_range(int from, off64_t *from_at, int to, off64_t *to_at, size_t len, unsigned int flags) {
    REAL(copy_file_range);
    struct stat info;
    /* Callers often pass a huge `len` to mean "up to the end of the file". */
    if (has_limit() && !fstat(from, &info) && S_ISREG(info.st_mode) && len > (size_t)info.st_size) {
        off_t at = from_at ? *from_at : lseek(from, 0, SEEK_CUR);
        len = at < info.st_size ? (size_t)(info.st_size - at) : 0;
    }
    ssize_t fits = reserve_write(to, len, to_at ? *to_at : -1);
    return fits < 0 ? -1 : real(from, from_at, to, to_at, (size_t)fits, flags);
}

#define STATVFS(name, kind, target) \
    int name(target, struct kind *info) { \
        REAL(name); \
        int result = real(where, info); \
        if (!result && has_limit()) { \
            is_measured = 0; \
            reserve(0); \
            info->f_blocks = control->limit / info->f_frsize; \
            uint64_t left = control->limit > used ? control->limit - used : 0; \
            info->f_bavail = info->f_bfree = left / info->f_frsize; \
        } \
        return result; \
    }
STATVFS(statvfs, statvfs, const char *restrict where)
STATVFS(statvfs64, statvfs64, const char *restrict where)
STATVFS(fstatvfs, statvfs, int where)
STATVFS(fstatvfs64, statvfs64, int where)
