//go:build engine

package broker

// UsesEngine is set by the build tag engine.
const UsesEngine = true
