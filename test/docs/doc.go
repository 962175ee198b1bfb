// Package docs checks the documentation against the program. Its tests run every command in README.md and the guides
// under docs/ against a real deployment and compare the output. They also compare the tables of options, metrics,
// causes and symptoms with the code, and resolve every link and test name.
//
// # README
//
// The console blocks of README.md form one shell session. A line that begins with "$ " is a command, continued by a
// trailing backslash or pipe, and the following lines are its output. "…" matches any text, or any lines if it is
// alone on a line. Durations, sizes and ports may differ, and the shell's messages about killed processes are ignored.
// Read-only commands are retried for a while. Three changes isolate the session:
//
//   - The build command is skipped, because the test has a binary.
//   - "dev" gets "--ports random", and GEOMQ_ADMIN is set to its address.
//   - "go run" runs inside this module, with dev's ports.
//
// # Guides
//
// The sh blocks of the guides run in the same way and must exit with 0. Each deployment of a guide has its own session
// and directory, with the shell functions that begin the guide's first block. A block names its deployment after
// "start", "--dev" or "geomq init --dir", or else continues the newest one. docs/backup.md continues the deployment
// "trial" of docs/drills.md. Addresses such as 127.0.0.11 are mapped to a range reserved for the run, and such blocks
// are skipped if loopback has only 127.0.0.1. Blocks marked text are not run. The tests are skipped without bash.
package docs
