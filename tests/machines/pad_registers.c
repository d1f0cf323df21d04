/*
 * Lets Debian 12's User-mode Linux run on processors with AMX, such as Intel's Sapphire Rapids. Load it with LD_PRELOAD.
 *
 * That kernel restores the floating-point registers of its processes from a buffer that ends before those of AMX. The
 * host accepts only a complete buffer, so the first process dies with "ptrace set fp regs failed, errno = 14". This
 * library pads the buffer with zeros. Nothing is lost, because no process inside the machine can enable AMX.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/uio.h>

static long (*real_ptrace)(enum __ptrace_request, ...);

/* The host reads only as much as it needs. One buffer is enough, because the machine has a single processor. */
static char padded_registers[64 * 1024];

__attribute__((constructor)) static void find_real_ptrace(void)
{
	real_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

long ptrace(enum __ptrace_request request, ...)
{
	va_list arguments;
	va_start(arguments, request);
	pid_t pid = va_arg(arguments, pid_t);
	void *address = va_arg(arguments, void *);
	void *data = va_arg(arguments, void *);
	va_end(arguments);

	if (request != PTRACE_SETREGSET || address != (void *)NT_X86_XSTATE)
		return real_ptrace(request, pid, address, data);

	const struct iovec *registers = data;
	struct iovec padded = {padded_registers, sizeof padded_registers};
	memcpy(padded_registers, registers->iov_base, registers->iov_len);
	return real_ptrace(request, pid, address, &padded);
}
