//go:build engine

package configs

// defaultFlush goes with the storage engine, which the build tag engine selects. See broker.UsesEngine.
const defaultFlush = FlushSync
