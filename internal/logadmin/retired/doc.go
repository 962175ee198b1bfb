// Package retired manages logs that are on a region's disks but not in its configuration, and implements the operations
// that retire logs.
//
//	rule := retired.Rule{Region: region, Named: logNamed}
//	topics, err := rule.Topics(dir, taken) // blocked when the broker starts
//	m := retired.New(retired.Deps{Rule: rule, Shut: topics, …})
//	go m.Run(ctx)
//
// A retired log accepts no messages and is not replicated. It remains readable, and follows its origin's deletions,
// until an operator removes it. If it is configured again, it is opened like any other log and continues where it
// ended. Its checkpoint is kept, so that no offset is reused.
//
// A node's configuration may be older than that of its region's other nodes, so it never closes a log that one of them
// has configured.
package retired
