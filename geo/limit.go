package geo

// HigherLimit returns the retention limit that keeps more entries. Zero or less means unlimited, and is returned as zero.
func HigherLimit[T ~int64](a, b T) T {
	if a <= 0 || b <= 0 {
		return 0
	}
	return max(a, b)
}
