// Command modules lists what is inside geomq's binaries, for deploy/release: the modules and
// their versions as a CycloneDX document, and the text of all their licenses, which has to go
// wherever the binaries go.
//
//	go run ./deploy/modules sbom.json licenses.txt BINARY...
//
// What a module's license is it tells by the words in it. It fails at words that it doesn't
// know: somebody has to read them before a binary with them is given away.
package main
