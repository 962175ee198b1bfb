// Package chaos runs geomq deployments as child processes, injects faults, and checks the result against the invariants
// in docs/ARCHITECTURE.md.
//
// Dev runs `geomq dev`. Regions runs one `geomq server` process per broker, with a proxy on each replication path. Its
// methods inject process faults (Kill, Launch, Restart, Stop, Continue), disk faults (PowerCut, Image, RestoreImage, Wipe)
// and network faults (Cut, Heal, Delay, Slice, Rate). InspectDisk reads the disk of a killed region, and a volume
// (volume_slow_test.go) is a disk that can fill up, fail or hang. A typical test calls
// StartRegions and StartWorkload, injects faults, and runs the checker; see recovery_test.go.
//
// A Workload runs producers in some regions and readers in all. A History records acknowledgements and reads. Evaluate
// compares it with the final state of the regions and reports each violated invariant (I1 to I5, I9) with its offsets.
// After a disk fault (RecordDiskLoss), an acknowledged entry may be missing only if a ledger holds it, or if it was
// never observed in a region whose disk survived. The latter entries are counted. Empty offsets must be covered by the
// epoch table.
//
// # Randomized tests
//
// TestLab draws faults from a seed that it prints. GEOMQ_SEED replays the same faults with the same order and
// durations, although process scheduling still varies. TestSlowLab (build tag slow) runs each fault mix for
// GEOMQ_LAB_SECONDS. TestSlowCampaign repeats this for many seeds, appends the results to the file named by
// GEOMQ_CAMPAIGN, and skips the runs that are already in it. GEOMQ_BINARY selects a prebuilt binary, for example one
// with an injected bug that the tests must detect.
//
// The feature mix (features_*_test.go) adds delayed messages, transactions, a bucket, consumer groups and readers that
// resume at a sequence, and draws operations as well as faults. Its clients record a history, which pure functions check
// against I10 to I16.
//
// The init mix (init_*_test.go) runs the files that `geomq init` generates, with applications that have default settings
// and know only their gateways.
//
// The damage mix (damage_*_test.go) damages one file of any kind in a node's data directory, and checks that the
// deployment recovers without an operator.
//
// The rpo mix (rpo_*_test.go) destroys a region whose log has the option confirm, and checks that the other regions have
// and process every message that it acknowledged (I17).
//
// # Limits
//
// Package internal/tool/lab describes how the simulated network differs from a real one. Killing a process does not discard
// the page cache; PowerCut simulates that.
//
// Functions that take a testing.TB must be called from the test's goroutine. History is safe for concurrent use.
package chaos
