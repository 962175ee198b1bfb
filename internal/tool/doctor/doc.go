// Package doctor diagnoses a node's machine and its network paths to other nodes. It reports what prevents the node
// from starting or will cause problems later, and how to fix it.
//
//	for _, f := range doctor.Examine(ctx, doctor.Config{Node: cfg, …}) {
//		fmt.Println(f.State, f.Check, f.Text)
//	}
//
// It works whether or not the node is running. Deployment-wide problems are assessed by package assess, as in "geomq
// status". This package adds the checks that only the machine itself can make.
//
// # Guarantees
//
// The checks change nothing and leave nothing behind. If the node is not running, the doctor listens on its ports for a
// few seconds so that other nodes can probe them (package peers). A node that starts meanwhile waits, unless it has no
// data directory yet. A check that cannot be made is reported as Untried, with the reason.
//
// The doctor checks the modes of files, but not their ACLs. If the node is not running, it checks the limits of the
// calling shell.
//
// # Testing
//
// Evaluation (the assess functions, Account.Blocked) is separate from measurement.
package doctor
