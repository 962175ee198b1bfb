// Package lease implements quorum leases, for both the holder and the voters that grant them.
//
// # Guarantees
//
// Two rules ensure mutual exclusion despite lost, delayed or duplicated messages, without comparing the clocks of
// different machines:
//
//   - A Holder counts Options.Length on its own clock from when it sent the request that a voter granted. It holds the
//     lease while the grants of a quorum are valid.
//   - A Granter counts Options.Wait on its own clock from when it sent the grant. Wait is Length plus the worst-case
//     drift of a slow holder and a fast voter.
//
// The request is sent before the grant, so a grant always expires at the holder first. A restarted voter has forgotten
// its grants, and therefore waits for Options.Wait before it votes for anyone. Package vote adds the last rule: a voter
// that has voted for another candidate stops granting.
//
// Options.Drift is the only assumption about hardware: a clock with a larger rate error breaks the lease. Quartz drifts
// by up to 0.01%, NTP slewing adds 0.05%, and live migration of a virtual machine briefly adds more. 1% is ample.
//
// # Pauses
//
// A process can be paused for any time between a check of its lease and the action that depends on it. The broker
// therefore does not check the lease for each publish. A master that resumes with publishes in its socket buffers stores
// and acknowledges them until it is fenced, or has used up its reserved offsets. These entries lie beyond the end that
// it had promised, in an older epoch, and are moved to the ledger.
//
// # Clocks
//
// BootClock returns a monotonic clock for leases. A reading is one system call and does not allocate.
//
// Readings never decrease, and are meaningless on another machine or after a reboot. Time during which the process was
// stopped (SIGSTOP, a debugger, a frozen cgroup) is counted. On Linux, which has CLOCK_BOOTTIME, so is system suspend.
// Elsewhere the standard library offers no such clock, so a node that holds leases there must not be suspended.
//
// No guest clock can count a pause or snapshot restore that the hypervisor hides. Linux's kvmclock and Hyper-V's clock
// do count pauses. With other clocks, a lease can outlive its term by the length of the pause.
//
// # Concurrency
//
// Holder and Granter are pure, take the time as an argument, and are not safe for concurrent use. The clock is
// safe for concurrent use.
//
// # References
//
// C. Gray and D. Cheriton, Leases (SOSP 1989), for leases without synchronized clocks. M. Burrows, Chubby (OSDI 2006),
// and M. Trencseni et al., PaxosLease (2012), for diskless majority leases with a wait after a restart.
package lease
