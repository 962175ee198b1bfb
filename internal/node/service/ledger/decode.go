package ledger

// Decode returns the record in a value of a Store, without its mark. isRecord is false if the value is a mark. The record shares the
// value's memory, and the error wraps ErrRecord.
func Decode(stored Stored) (r Record, isRecord bool, err error) {
	if isMark(stored.Key) {
		return r, false, nil
	}
	r, err = record(stored)
	return r, true, err
}
