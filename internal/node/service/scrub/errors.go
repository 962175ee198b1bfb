package scrub

import "errors"

// Patch errors.
var (
	// ErrNoPatch indicates that a block has no patch. When Patches returns it, the Overlay forgets the block.
	ErrNoPatch = errors.New("no patch for that block")
	// ErrPatch indicates that a stored patch is corrupt. Readers of the block receive it, and the Scrubber fetches the
	// block again.
	ErrPatch = errors.New("corrupt patch")
	// ErrLarge indicates that more of a block differs than a patch can hold. It appears in Status; the whole replica
	// must be repaired.
	ErrLarge = errors.New("too much of the block differs to be patched")
)
