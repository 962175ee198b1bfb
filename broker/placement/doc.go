// Package placement reports and changes which brokers of a cluster store a CommitLog.
//
//	l := placement.Of(cfg)
//	err := l.Move(ctx, "us-east-2")                 // the only copy
//	err = l.MoveCopy(ctx, "us-east-1", "us-east-2") // one of several
//	err = l.KeepCopies(ctx, 3)
//
// Producers and readers continue during a change, and a log's seals move with it. Each call waits until the copies are
// complete, and resumes an interrupted change.
package placement
