// Package shapes removes the repetitive structure from JSON texts before they are compressed.
//
// Most message bodies are JSON, and most of their bytes are the same in each: field names, quotes, true, false and
// null. These bytes are the shape of a text. A Splitter writes each shape once, and only the values of each text. The
// compressor then has a third of the input and produces less output.
//
//	s.Begin(numbers)
//	s.Add(text, len(subject)) // for each entry
//	front, back := s.End()
//	whole, err := shapes.Join(nil, append(front, back...), length)
//
// # Guarantees
//
// Nothing is parsed or validated: Join restores any input exactly. Texts that are not JSON are copied unchanged.
//
// # Format
//
// The output is the length of a plan, the plan, and the texts. The plan is a sequence of steps that consume the texts
// in order. Numbers are uvarints, and the separator is the byte 0.
//
//	0, n           n bytes of the texts, unchanged
//	1, n, n bytes  a new shape: its bytes, with each separator replaced by the texts up to their next separator
//	2 + i          the same with shape i, counted from 0
//
// # Effect on links
//
// These are the results for 39,244 real events in full frames, each with an id and with its key in the subject. They
// are medians of 3 runs on an AMD EPYC.
//
//	Compression         Bytes per event  Without shapes  Time to pack  Window
//	strong stream       53               60              2.5 µs        2 MiB
//	fast stream         62               67              1.4 µs        1 MiB
//	standalone frames                    79              1.5 µs
//
//	GEOMQ_EVENTS=events.json.gz go test -run RealEventsAreSmall -bench 'Pack$' -v ./mirror
//
// These alternatives were rejected:
//
//   - One column per JSON field takes more bytes, because the values of one event correlate.
//   - zstd's default level would save 8 % of the bytes of a fast stream, but slows catch-up by 10 % or more.
//   - The strong level from the first frame would save 17 % of the bytes. On two cores that both regions share, it
//     slows catch-up by a fifth, even at 100 Mbit/s.
//   - A window of 4 MiB would save 3 % of the bytes, and costs 10 % of the speed.
//
// # Concurrency and failure
//
// A Splitter is not safe for concurrent use. Join rejects corrupt input and never writes more than the expected length.
package shapes
