package consensus

import "errors"

var (
	// ErrRemoved ends a Member that the shard no longer needs. Close deletes its files.
	ErrRemoved = errors.New("this broker's member was removed from the shard")
	// ErrSuperseded ends a Member whose shard was founded again from another copy. Close sets its files aside, and the next Open
	// creates a new member.
	ErrSuperseded = errors.New("the shard was founded again from another broker's copy")

	errMessage = errors.New("malformed message")
)
