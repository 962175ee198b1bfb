//go:build race

package mirror

import "runtime"

// Timers that are due in fake time all run in one context of the race detector, which crashes when two processors use
// it at once, as a crowd of links does. It goes by what happens before what, and so finds races on one processor, too.
func init() { runtime.GOMAXPROCS(1) }
