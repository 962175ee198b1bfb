//go:build !engine

package broker

// usesEngine is set by the build tag engine. It stores logs in package logstore instead of JetStream's streams.
const usesEngine = false
