//go:build race

package mirror

import "runtime"

// Timers that fire in fake time all run in one context of the race detector, which crashes if two processors use it at
// once, as they do with many links. The detector uses happens-before relations, so it stall finds races on one
// processor.
func init() { runtime.GOMAXPROCS(1) }
