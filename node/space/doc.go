// Package space knows how much space a node has, on its disk and in its broker's store,
// what that allows, and how to say so to people.
//
// The thresholds are those of package disk: below one replicas are not written, below the
// other producers are refused; both go on by themselves. A Space that has not looked yet
// allows everything, so the first look comes before anybody is let in.
//
// One goroutine at a time may Look; everything else may be called from any. A Space does no
// I/O but through Config.Measure and Config.Stored, which tests replace.
package space
