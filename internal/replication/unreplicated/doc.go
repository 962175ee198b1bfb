// Package unreplicated enforces max_unreplicated. It tracks how many messages of a region's own log have been
// replicated to too few other regions. While there are too many, producers are refused, or gateways delay their
// messages.
//
// # Concurrency and failure
//
// One goroutine calls Watch; everything else is safe for concurrent use. An unreachable region is assumed to be at its
// last known offset. A log may exceed its limit by what it accepts in one PollInterval plus one second, until it is
// fenced.
//
// # Testing
//
// The throttle is pure.
package unreplicated
