// Package users authenticates users and holds their permissions, as defined in the users file.
//
//	directory, err := users.New(list, teams, false)
//	if u := directory.ByPassword(name, password); u == nil {
//		// unknown user or wrong password
//	}
//
// A Directory is immutable; reloading the file creates a new one. A nil *Directory has no users and refuses no one,
// like a deployment without a users file.
//
// Passwords are stored as bcrypt hashes, which take about 50 ms of CPU to verify. Results are therefore cached for the
// life of the process, across directories, and at most half of the CPUs verify at once. An unknown name takes as long
// as a wrong password.
//
// All functions are safe for concurrent use. Package configs reads and writes the file.
package users
