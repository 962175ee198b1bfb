// Package doctor examines the machine of a node, and the paths between it and the others: what keeps the
// node from coming up or will hurt it later, and what to do.
//
//	for _, f := range doctor.Examine(ctx, doctor.Config{Node: cfg, …}) {
//		fmt.Println(f.State, f.Check, f.Text)
//	}
//
// It works before the node runs, while it runs, and when it doesn't come up. What nodes know of each
// other is judged by package admin, in the words of "geomq status"; what only the machine itself can tell
// comes from here.
//
// # Guarantees
//
// Nothing stays behind and nothing is changed. While the node doesn't run its ports are listened on for a
// few seconds, so that others can try them (package reach); a node that starts meanwhile waits for that, unless
// it has no data folder yet.
// What can't be found out is said to be so, with the reason, and is no problem.
//
// # How to test against it
//
// Judgements are functions of what was measured (judge*, Person.Blocked), apart from the measuring.
package doctor
