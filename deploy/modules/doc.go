// Command modules generates the CycloneDX SBOM and the third-party license text for geomq's binaries. deploy/release
// runs it.
//
//	go run ./deploy/modules sbom.json licenses.txt BINARY...
//
// It identifies licenses by key phrases, and fails on an unknown license so that it is reviewed before a release.
package main
