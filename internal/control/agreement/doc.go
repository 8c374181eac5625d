// Package agreement has all nodes of a cluster keep their rows in one store: files on the nodes, or
// a database.
//
// A row is written once, and asked for at the leader of its shard, whichever node that is. So where
// it is stored is one thing for all. Each configuration names a store; the meta group keeps the one
// that counts (meta.SetStore). When all nodes name the same other one, the cluster goes over to it,
// node after node: a store is changed by restarting them with another configuration. Files are first copied by
// package migration, which then changes the store itself.
//
// A Choice is what one node knows of that, and a Keeper acts on it.
//
// # Invariants
//
//   - A node whose configuration names another store writes nothing there (Choice.Admit), and its
//     alarm says so.
//   - Files never follow a database: no node could read what that has.
//   - A database is compared by what it says of itself, not by its address.
package agreement
