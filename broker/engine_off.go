//go:build !engine

package broker

// UsesEngine is set by the build tag engine. Logs are then stored by package logstore instead of JetStream. Only tests set it.
const UsesEngine = false
