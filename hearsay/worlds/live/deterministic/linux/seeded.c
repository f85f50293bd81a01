// SPDX-License-Identifier: GPL-2.0-only
/* Make User-Mode Linux with time-travel=inf-cpu a function of one seed. */
#include <linux/delay.h>
#include <linux/file.h>
#include <linux/fs.h>
#include <linux/kernel.h>
#include <linux/magic.h>
#include <linux/moduleparam.h>
#include <linux/sched/signal.h>
#include <linux/timekeeping.h>
#include <linux/uaccess.h>
#include <linux/unaligned.h>
#include <asm/prctl.h>
#include <asm/ptrace.h>
#include <asm/unistd.h>
#include <as-layout.h>
#include <clock_slot.h>
#include <init.h>
#include <seeded.h>

/* The first process sets these when the run begins; hearsay/machine/settings.py explains them. */
static unsigned int call_ns = 2000, sync_us;
module_param(call_ns, uint, 0644);
module_param(sync_us, uint, 0644);

/* ---- Chance ---- */

static u64 entropy, timing; /* Two streams, so that neither shifts the other. */
module_param(timing, ullong, 0644);

static u64 draw(u64 *stream)
{
	u64 bits = *stream += 0x9e3779b97f4a7c15;

	bits = (bits ^ bits >> 32) * 0xd6e8feb86659fd93;
	bits = (bits ^ bits >> 32) * 0xd6e8feb86659fd93;
	return bits ^ bits >> 32;
}

static int __init take_seed(char *text, int *pass_on)
{
	u64 seed = simple_strtoull(text, NULL, 0);

	entropy = draw(&seed);
	*pass_on = 0;
	return 0;
}
__uml_setup("seed=", take_seed, "seed=<number>\n    The source of all randomness.\n\n");

long seeded_bytes(void *buffer, unsigned long size)
{
	for (unsigned long i = 0; i < size; i++)
		((u8 *)buffer)[i] = draw(&entropy);
	return size;
}

/* ---- Clocks ---- */

/* The latest time that any program has read. The next call that takes time catches up with it. */
static u64 last_reading;

static u64 now_without_cost(void)
{
	guard(irqsave)();
	return ktime_get_ns();
}

static struct clock_slot *slot_in(unsigned long shared_page)
{
	return (void *)(shared_page + CLOCK_SLOT_OFFSET);
}

void seeded_show_time(unsigned long shared_page)
{
	struct clock_slot *slot = slot_in(shared_page);
	u64 now = now_without_cost();

	slot->monotonic = max3((u64)slot->monotonic, last_reading, now);
	slot->wall_offset = ktime_mono_to_real(0);
	slot->limit = now + CLOCK_LEAD_MAX_NS;
}

void seeded_link_vdso(void *page)
{
	for (void *at = page; at <= page + PAGE_SIZE - 8; at++)
		if (get_unaligned((u64 *)at) == CLOCK_SLOT_MARK)
			put_unaligned(STUB_DATA + CLOCK_SLOT_OFFSET, (u64 *)at);
}

/* Count the caller's readings, and return how far they are ahead of the kernel's clock. */
static u64 count_readings(int call)
{
	u64 now = now_without_cost();

	last_reading = max3((u64)slot_in(current->mm->context.id.stack)->monotonic, last_reading, now);
	if (call == __NR_clock_gettime || call == __NR_gettimeofday) {
		last_reading += CLOCK_READ_NS;
		current->se.sum_exec_runtime += CLOCK_READ_NS; /* The clocks of processor time. */
	}
	return last_reading - now;
}

/* ---- The cost of system calls ---- */

#define FREE_CALLS_MAX 10000 /* More of them in a row are polling, which must let time pass. */

static unsigned long calls;

static bool is_of_host(int number)
{
	CLASS(fd_raw, file)(number);
	unsigned long kind = fd_empty(file) ? 0 : file_inode(fd_file(file))->i_sb->s_magic;

	return kind == HOSTFS_SUPER_MAGIC || kind == OVERLAYFS_SUPER_MAGIC;
}

/*
 * Managing memory, looking up paths and using the host's files take no time. So neither a heap of
 * another size, nor bytecode that has been cached since, nor a new file beside the user's code
 * shifts all that follows.
 */
static bool is_free(struct uml_pt_regs *regs)
{
	switch (UPT_SYSCALL_NR(regs)) {
	case __NR_brk: case __NR_mmap: case __NR_munmap: case __NR_mremap: case __NR_mprotect:
	case __NR_madvise: case __NR_stat: case __NR_lstat: case __NR_newfstatat: case __NR_statx:
	case __NR_access: case __NR_readlink: case __NR_getcwd:
		return true;
	case __NR_openat:
		return !(UPT_SYSCALL_ARG3(regs) & O_CREAT);
	case __NR_read: case __NR_pread64: case __NR_write: case __NR_lseek: case __NR_fstat:
	case __NR_getdents64: case __NR_ioctl: case __NR_fcntl: case __NR_close:
		return is_of_host(UPT_SYSCALL_ARG1(regs));
	default:
		return false;
	}
}

static void sleep_us(unsigned long micros)
{
	usleep_range(micros + 1, micros + 1);
}

/*
 * Computing is free, so system calls must cost time: else no thread is ever preempted.
 * Returns whether this one did.
 */
int seeded_charge(struct uml_pt_regs *regs)
{
	static unsigned long free_calls;
	int call = UPT_SYSCALL_NR(regs);
	u64 lead_ns;

	calls++;
	if (is_global_init(current)) /* It only watches. */
		return 0;
	lead_ns = count_readings(call);
	if (!is_free(regs))
		free_calls = 0;
	else if (++free_calls < FREE_CALLS_MAX)
		return 0;
	ndelay(lead_ns + call_ns / 2 + draw(&timing) % (call_ns + 1));
	if (call == __NR_fsync || call == __NR_fdatasync)
		sleep_us(sync_us / 2 + draw(&timing) % (sync_us + 1));
	return 1;
}

/* ---- The watchdog ---- */

static int spinner;
module_param(spinner, int, 0444);

/* Hearsay pokes a program that computes for long. Report it if it has made no call in between. */
void seeded_poked(void)
{
	static unsigned long calls_before;

	if (calls == calls_before) {
		spinner = task_tgid_nr(current);
		kill_cad_pid(SIGUSR1, 1);
	}
	calls_before = calls;
}

/* ---- Instructions that would tell about the host ---- */

/* The kernel's own process forbids it, too: else each switch to a program costs four times more. */
static void allow_cpuid(long allowed)
{
	long call = __NR_arch_prctl;

	asm volatile("syscall" : "+a"(call) : "D"(ARCH_SET_CPUID), "S"(allowed) : "rcx", "r11", "memory");
}

/* Show the real processor, but without RDRAND, RDSEED and the number of the core. */
static void describe_processor(struct uml_pt_regs *regs)
{
	u32 leaf = UPT_AX(regs), part = UPT_CX(regs), a = leaf, b, c = part, d;

	allow_cpuid(1);
	asm volatile("cpuid" : "+a"(a), "=b"(b), "+c"(c), "=d"(d));
	allow_cpuid(0);
	if (leaf == 1)
		b &= 0xffffff, c &= ~BIT(30);
	else if (leaf == 7 && part == 0)
		b &= ~BIT(18);
	else if (leaf == 0xb || leaf == 0x1f)
		d = 0;
	UPT_AX(regs) = a, UPT_BX(regs) = b, UPT_CX(regs) = c, UPT_DX(regs) = d;
}

/* The host makes RDTSC, RDTSCP and, if it can, CPUID fault. Returns whether it was one of them. */
int seeded_emulate(struct uml_pt_regs *regs)
{
	u8 code[3];
	u64 cycles;

	if (copy_from_user(code, (void __user *)UPT_IP(regs), sizeof(code)) || code[0] != 0x0f)
		return 0;
	if (code[1] == 0xa2) {
		UPT_IP(regs) += 2;
		describe_processor(regs);
		return 1;
	} else if (code[1] == 0x31) {
		UPT_IP(regs) += 2;
	} else if (code[1] == 0x01 && code[2] == 0xf9) {
		UPT_IP(regs) += 3;
		UPT_CX(regs) = 0;
	} else {
		return 0;
	}
	cycles = 2 * ktime_get_ns();
	UPT_AX(regs) = (u32)cycles;
	UPT_DX(regs) = cycles >> 32;
	return 1;
}
