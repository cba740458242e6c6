// Preloaded into a node: while the file that HANG_WHILE names exists, syncs of the files of its state do not return.

#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_unless_hung(long call, int file) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    const char *flag = getenv("HANG_WHILE");
    if (flag && readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/state/"))
        while (access(flag, F_OK) == 0) usleep(100000);
    return (int)syscall(call, file);
}

int fsync(int file) { return sync_unless_hung(SYS_fsync, file); }
int fdatasync(int file) { return sync_unless_hung(SYS_fdatasync, file); }
