// Package filter selects messages by their headers, with conditions as in SQL92's WHERE.
//
//	f, err := filter.Parse("total > 5 and region in ('eu', 'us')")
//	if f.Matches(headers) { ... }
//
//	total > 5, total = other          = <> < <= > >= between numbers, texts, true and false
//	total between 5 and 10            both included
//	region in ('eu', 'us')
//	name like 'A%'                    % is any text, _ any character; like 'A!%' escape '!'
//	"Order-Type" is null              a header that isn't there; quotes for names with other signs
//	not … and … or …, ( … )           in this order
//
// Words of the language may be written small or large, the names of headers count as they are.
//
// # Rules
//
// A header is text. Next to a number it is read as one, and so are two headers that both are numbers. What
// can't be compared is neither true nor false, as is everything about a header that isn't there: a message
// matches only if the whole condition is true.
//
// A Filter is pure, never changes, and may be used by any number of goroutines. An *Error says
// where a condition is wrong.
package filter
