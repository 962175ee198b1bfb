// Package clock provides a monotonic clock for leases that also advances during system suspend.
//
// # Guarantees
//
// Readings never decrease, and are meaningless on another machine or after a reboot. Time during which the process was
// stopped (SIGSTOP, a debugger, a frozen cgroup) is counted. On Linux, which has CLOCK_BOOTTIME, so is system suspend.
// Elsewhere the standard library offers no such clock, and CountsSuspension returns false. A node that holds leases
// there reports this in its status, and must not be suspended.
//
// No guest clock can count a pause or snapshot restore that the hypervisor hides. Linux's kvmclock and Hyper-V's clock
// do count pauses. With other clocks, a lease can outlive its term by the length of the pause.
//
// A reading is one system call and does not allocate (1.4 µs in a sandbox that intercepts system calls, and much less
// without). Clocks are safe for concurrent use. Tests can use Manual.
package clock
