//go:build !amd64

package anomaly

const hasVector = false

func stepVector(*[lanes]*Packed, *vectorArguments) (rejected uint64) { return 1<<lanes - 1 }
