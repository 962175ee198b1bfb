// Package users is who may do what in a deployment, as its users file says.
//
//	directory, err := users.New(list, teams, false)
//	if u := directory.ByPassword(name, password); u == nil {
//		// nobody who is listed
//	}
//
// A Directory never changes: who reads the file again makes another one. A nil *Directory lists nobody
// and refuses nobody, like a deployment without a users file.
//
// Passwords are kept as hashes of bcrypt, which take the processor some 50 ms each. So what was proved once
// is remembered while the process runs, also by the directories that follow, and no more than half of the
// processors compute at once. A name that isn't listed takes as long as a wrong password.
//
// All functions may be called from any number of goroutines. Package configs reads and writes the file.
package users
