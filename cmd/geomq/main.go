package main

import (
	"context"
	"os"

	"geomq/internal/base/gcpacer"
)

func main() {
	gcpacer.Start()
	ctx, stop := interruptible(context.Background(), os.Stderr)
	code := run(ctx, newApp(), os.Args[1:])
	stop()
	os.Exit(code)
}
