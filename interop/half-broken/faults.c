// Preloaded into a node. Its environment selects the faults:
//
//   HANG_WHILE     while this file exists, syncs of the files of its state do not return
//   SYNC_DELAY_MS  each of these syncs takes this much longer
//   PROCESSORS     the number of processors that it seems to have

#define _GNU_SOURCE
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int number(const char *name) { return getenv(name) ? atoi(getenv(name)) : 0; }

static int sync_unless_hung(long call, int file) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    const char *flag = getenv("HANG_WHILE");
    if (flag && readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/state/")) {
        while (access(flag, F_OK) == 0) usleep(100000);
        usleep(1000 * number("SYNC_DELAY_MS"));
    }
    return (int)syscall(call, file);
}

int fsync(int file) { return sync_unless_hung(SYS_fsync, file); }
int fdatasync(int file) { return sync_unless_hung(SYS_fdatasync, file); }

int sched_getaffinity(pid_t process, size_t size, cpu_set_t *set) {
    memset(set, 0, size);
    if (syscall(SYS_sched_getaffinity, process, size, set) < 0) return -1;
    for (int processor = 0; processor < number("PROCESSORS"); processor++) CPU_SET_S(processor, size, set);
    return 0;
}
