// Package ownership records who has applied each setting and each group membership, from feature level 20.
//
// The owners of settings are documents of the kind [Settings], so they change in the same transaction as the settings. A group can
// have more members than a document holds, so [Claims] is a shard component, and a claim follows its device.
//
// A claim is written before its device joins the group, and removed after it has left. An interrupted change therefore leaves a
// claim without a member, which the next one removes, and never a member without its claim. FORMAT.md has the encodings.
package ownership
