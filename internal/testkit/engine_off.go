//go:build !engine

package testkit

var binaryFlags []string
