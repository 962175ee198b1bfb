// Package fence blocks and unblocks the producers of an origin by changing its stream's configuration.
//
//	l := fence.Of(cfg)
//	end, err := l.Fence(ctx) // only an Appender can write; end is exact
//	err = l.BeginRestore(ctx, through) // entries up to through will be restored
//	err = l.Unfence(ctx, topics)
//
// Each step is durable when its call returns, so the fence and its records survive restarts and crashes. A failed call
// can be repeated.
package fence
