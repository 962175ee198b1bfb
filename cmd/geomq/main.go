package main

import (
	"context"
	"os"

	"geomq/internal/sys/membudget"
)

func main() {
	membudget.StartPacer()
	membudget.LimitHeap(0)
	stderr := duplicateStderr()
	a := newApp()
	a.err.Writer = stderr
	ctx, stop := interruptible(context.Background(), stderr)
	code := run(ctx, a, os.Args[1:])
	stop()
	os.Exit(code)
}
