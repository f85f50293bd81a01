# The clock functions that vdso.py puts into a process (x86-64, System V calling convention).
# vdso.py holds the assembled bytes; test_vdso.py compares them, and prints them if they differ.

        .intel_syntax noprefix

        .set SYS_GETTIMEOFDAY, 96
        .set SYS_ARCH_PRCTL, 158
        .set SYS_CLOCK_GETTIME, 228
        .set EINTR, 4
        .set REQUEST_LEASE, 0x48534159  # No kernel knows this request; the supervisor answers it.
        .set REALTIME, 0
        .set MONOTONIC, 1
        .set CLOCKS, 12
        .set WALL_CLOCKS, 1<<0 | 1<<5 | 1<<8 | 1<<11
        .set STEADY_CLOCKS, 1<<1 | 1<<4 | 1<<6 | 1<<7 | 1<<9

        .text
        .org 0
        endbr64
        jmp clock_gettime
        .org 16
        endbr64
        jmp gettimeofday
        .org 32
        endbr64
        jmp time

clock_gettime:                          # (edi: clock, rsi: struct timespec *)
        cmp edi, CLOCKS
        jae 1f
        mov eax, WALL_CLOCKS | STEADY_CLOCKS
        bt eax, edi
        jnc 1f
        push rsi
        call read
        pop rsi
        mov [rsi], rax
        mov [rsi + 8], rdx
        xor eax, eax
        ret
1:      mov eax, SYS_CLOCK_GETTIME      # Clocks of processor time stay right.
        mov edx, REQUEST_LEASE
        syscall
        xor edx, edx
        ret

gettimeofday:                           # (rdi: struct timeval * or 0, rsi: struct timezone * or 0)
        push rdi
        test rsi, rsi
        jz 1f
        xor edi, edi
        mov eax, SYS_GETTIMEOFDAY
        syscall
1:      mov edi, REALTIME
        call read
        pop rdi
        test rdi, rdi
        jz 2f
        mov [rdi], rax
        mov eax, edx
        xor edx, edx
        mov ecx, 1000
        div ecx
        mov [rdi + 8], rax
2:      xor eax, eax
        ret

time:                                   # (rdi: time_t * or 0)
        push rdi
        mov edi, REALTIME
        call read
        pop rdi
        test rdi, rdi
        jz 1f
        mov [rdi], rax
1:      ret

read:                                   # (edi: clock) -> rax: seconds, rdx: nanoseconds
        mov r8d, edi
        sub rsp, 16
        mov edi, MONOTONIC
        mov rsi, rsp
        mov edx, REQUEST_LEASE          # Without this mark, the supervisor would answer.
        mov eax, SYS_CLOCK_GETTIME
        syscall
        pop r9
        pop rax
        imul r9, r9, 1000000000
        add r9, rax                     # The true time.  It is read once, so one answer suffices.
1:      mov r10, [rip + until]
        cmp r9, r10
        jl 2f
        mov edi, REQUEST_LEASE
        lea rsi, [rip + until]
        mov eax, SYS_ARCH_PRCTL
        syscall
        test eax, eax
        jz 1b
        cmp eax, -EINTR
        je 1b
        mov r10, [rip + until]          # Nobody answers any more: go on with the old lease.
2:      mov rsi, [rip + since]
        mov rax, r9
        sub rax, rsi
        jge 3f
        xor eax, eax                    # The lease began during this call.
3:      add rsi, rax
        imul rax, [rip + ppm]
        cqo
        mov ecx, 1000000
        idiv rcx
        add rax, rsi
        add rax, [rip + error]
        mov ecx, WALL_CLOCKS
        bt ecx, r8d
        jnc 4f
        add rax, [rip + wall]
        jmp 5f
4:      cmp rax, [rip + floor]
        cmovl rax, [rip + floor]
5:      cmp r10, [rip + until]          # Was the lease replaced while we read it?
        jne 1b
        lea rcx, [rip + origins]
        add rax, [rcx + 8 * r8]
        xor edx, edx
        mov ecx, 1000000000
        div rcx
        ret

        .balign 8, 0xcc                 # The data follow the code; vdso.py supplies them.
        .set until, .
        .set since, until + 8
        .set error, until + 16
        .set ppm, until + 24
        .set floor, until + 32
        .set wall, until + 40
        .set origins, until + 48
