//go:build deployment || slow

package parallel

// allDeployments makes Sample ineffective.
const allDeployments = true
