// Package chaos runs whole deployments of geomq as child processes, harms
// them, and checks what is left against the invariants that geomq promises.
//
// A Dev is `geomq dev`. A Regions is one `geomq server` process per region, with a
// proxy on the way of each region's links into each other one, and verbs for what
// can happen to processes (Kill, Launch, Restart, Stop, Continue), to disks
// (PowerCut, Image, PutBack, Wipe) and to the network (Cut, Heal, Delay, Slice,
// Rate). Autopsy reads what a dead region's disk still holds.
//
// TestAWipedOrigin is a story to copy: StartRegions, StartWorkload, some verbs, and the check.
//
// A Workload is producers in some regions and readers in all. A History collects
// what producers were told and what readers saw; Judge compares it with what the
// regions hold in the end and says which invariant broke, at which offsets. The
// numbers of the invariants (I1 to I5, I9) are those of docs/ARCHITECTURE.md. Where
// disks were harmed (Harmed), acknowledged entries may be missing for two reasons
// only: a ledger keeps them, or no region whose disk lives has ever shown them.
// The latter are counted. Offsets without an entry have to be in the epoch table.
//
// TestLab draws faults from a seed that it prints; GEOMQ_SEED draws the same ones
// again, in the same order and for the same times, though processes will not
// meet them at the same instruction. TestSlowLab (build tag slow) gives each of the
// mixes of faults GEOMQ_LAB_SECONDS; TestSlowCampaign does so for many seeds and
// keeps the results in the file that GEOMQ_CAMPAIGN names, where it also finds what
// need not be done again. GEOMQ_BINARY names a program that is built already, such
// as one with a mistake put into it: the lab must find it.
//
// The feature mix (features_*_test.go) adds delayed messages, transactions, a bucket and two consumer
// groups, and draws operations as well as faults. Its clients record a history, which pure functions
// check against I10 to I15.
//
// Package bench/proxy says how its paths differ from those they stand for. A killed process
// leaves its page cache behind; PowerCut says what it makes of that.
//
// What takes a testing.TB belongs to the goroutine of the test; a History may be used by any.
package chaos
