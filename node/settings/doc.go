// Package settings has a node go by its configuration file as it is read again while the node runs, as far as
// that is possible, and says what waits for the next start.
//
//	f := settings.New(deps, file)
//	f.Reload(configs.Load(path)) // a file that can't be used changes nothing
//	now, changed := f.Now()      // what jobs go by, and when that is another one
//
// Taken, in live.go, says which fields can change. Some jobs ask Now each time, others are told by the node,
// which reports by Applied what has to be tried again.
package settings
