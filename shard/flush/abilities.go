package flush

// Files is a LocalStore with all abilities that a Node uses.
type Files interface {
	LocalStore
	Losses
}

// Database is a SharedStore with all abilities that a Node uses.
type Database interface {
	SharedStore
	CompleteStore
	WindowStore
	deviceStore
}

// abilities has the parts of Files and Database. Those that the store lacks are nil.
type abilities struct {
	losses   Losses
	complete CompleteStore
	window   WindowStore
	devices  deviceStore
}

func newAbilities(local LocalStore, shared SharedStore) (a abilities) {
	a.losses, _ = local.(Losses)
	a.complete, _ = shared.(CompleteStore)
	a.window, _ = shared.(WindowStore)
	a.devices, _ = shared.(deviceStore)
	return a
}
