//go:build !engine

package configs

const defaultFlush = FlushAsync
