// Package filter selects messages by their headers, with expressions modelled on the SQL92 WHERE clause.
//
//	f, err := filter.Parse("total > 5 and region in ('eu', 'us')")
//	if f.Matches(headers) { ... }
//
// The syntax is:
//
//	total > 5, total = other   = <> < <= > >= on numbers, strings, true and false
//	total between 5 and 10     inclusive
//	region in ('eu', 'us')
//	name like 'A%'             % is any string, _ any character; like 'A!%' escape '!'
//	name contains 'nn'         also startswith and endswith; they have no wildcards
//	"Order-Type" is null       a missing header; quote names with special characters
//	not … and … or …, ( … )    in order of precedence
//
// Keywords are case-insensitive, and header names are case-sensitive.
//
// # Evaluation
//
// A header is a string. It is compared as a number if the other operand is a number, or if both operands are numeric
// headers. A comparison of incompatible values, or with a missing header, is unknown. A message matches only if the
// whole expression is true.
//
// A Filter is immutable and safe for concurrent use. Syntax errors have the type *Error.
package filter
