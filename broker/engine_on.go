//go:build engine

package broker

const usesEngine = true
