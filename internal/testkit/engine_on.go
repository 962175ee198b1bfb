//go:build engine

package testkit

// binaryFlags make Binary use the same storage as the test. See broker.UsesEngine.
var binaryFlags = []string{"-tags=engine"}
