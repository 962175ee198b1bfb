// Package configs loads, validates and writes the YAML configuration of a geomq node. Gateway and LoadGateway do the
// same for a standalone gateway.
//
// # Guarantees
//
//   - Decoding is strict. Unknown or duplicate fields, ambiguous values, unknown units, aliases and second documents
//     are errors.
//   - A value with only one meaning is accepted and normalized: a keyword in any letter case, a quoted number or boolean,
//     a number as a name, or one item as a list. The Config does not depend on the spelling.
//   - Parse and Load report all errors at once as Problems, each with its field path (logs[1].topics[0]) and line. An
//     undecodable value is reported once, not also as missing.
//   - Constant defaults are in Defaults and derived ones in FillDefaults. Reference prints them from the same table
//     that drives decoding and encoding.
//   - Validate does no I/O. Only Load reads files: the configuration and its secrets.
//   - In any value, ${NAME} expands to an environment variable and ${file:PATH} to a file's content. The result is
//     never parsed as YAML. geomq config check uses the environment in which it runs. The users file has no such
//     references.
//   - Parse reads the output of Marshal back unchanged.
//
// # Structure
//
// fields.go lists every field once, with its key, destination and description. decode.go walks the YAML tree along that
// table, and validate*.go check the result. Names are validated by package geo. gateway.go has the gateway's table.
//
// # Concurrency
//
// All functions are safe for concurrent use. A Config contains slices, so share it only while it is not modified.
//
// # Errors
//
// An invalid configuration returns Problems, which are meant for its author. An unreadable file returns a wrapped error
// from package os. A YAML syntax error returns one Problem without a path.
//
// # Testing
//
// Start from Defaults, set Region, Data and Logs, listen on port 0, and call FillDefaults. Marshal produces the file
// for a child process.
package configs
