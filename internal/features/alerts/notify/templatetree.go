package notify

import (
	"fmt"
	"slices"
	"strconv"
	"text/template/parse"
)

// templateArgumentsMax bounds the time of one call, which cannot be interrupted.
const templateArgumentsMax = 1000

// selecting lists the functions that return an existing value. Measuring would copy it, which hides its pointer methods.
var selecting = []string{"and", "or", "index", "slice"}

// rewriter inserts calls of escape and of budgetFuncs into a template.
type rewriter struct {
	tree *parse.Tree
	err  error
}

func instrument(tree *parse.Tree) error {
	r := rewriter{tree: tree}
	r.list(tree.Root, 1)
	return r.err
}

func (r *rewriter) list(list *parse.ListNode, depth int) {
	if list == nil || r.err != nil {
		return
	}
	nodes := []parse.Node{r.action(list.Pos, funcStep, 1+len(list.Nodes))}
	for _, node := range list.Nodes {
		switch n := node.(type) {
		case *parse.ActionNode:
			r.pipe(n.Pipe, depth)
			if len(n.Pipe.Decl) == 0 {
				n.Pipe.Cmds = append(n.Pipe.Cmds, r.call(n.Pos, "escape"))
			}
		case *parse.IfNode:
			r.branch(&n.BranchNode, depth)
		case *parse.RangeNode:
			r.branch(&n.BranchNode, depth)
		case *parse.WithNode:
			r.branch(&n.BranchNode, depth)
		case *parse.TemplateNode:
			r.pipe(n.Pipe, depth)
			nodes = append(nodes, r.action(n.Pos, funcNest, depth), n, r.action(n.Pos, funcNest, -depth))
			continue
		}
		nodes = append(nodes, node)
	}
	list.Nodes = nodes
}

func (r *rewriter) branch(n *parse.BranchNode, depth int) {
	r.pipe(n.Pipe, depth)
	r.list(n.List, depth+1)
	r.list(n.ElseList, depth+1)
}

// pipe measures the result of each function or method that has arguments.
func (r *rewriter) pipe(pipe *parse.PipeNode, depth int) {
	if depth > templateDepthMax {
		r.err = errTemplateDepth
	}
	if pipe == nil || r.err != nil {
		return
	}
	var commands []*parse.CommandNode
	for i, command := range pipe.Cmds {
		if len(command.Args)-1 > templateArgumentsMax {
			r.err = fmt.Errorf("the template has a call with more than %d arguments", templateArgumentsMax)
		}
		for _, arg := range command.Args {
			if chain, ok := arg.(*parse.ChainNode); ok {
				arg = chain.Node
			}
			if inner, ok := arg.(*parse.PipeNode); ok {
				r.pipe(inner, depth+1)
			}
		}
		commands = append(commands, command)
		if f, ok := command.Args[0].(*parse.IdentifierNode); ok && slices.Contains(selecting, f.Ident) {
			continue
		}
		if i > 0 || len(command.Args) > 1 {
			commands = append(commands, r.call(command.Pos, funcMeasure))
		}
	}
	pipe.Cmds = commands
}

func (r *rewriter) call(at parse.Pos, name string, args ...parse.Node) *parse.CommandNode {
	function := parse.NewIdentifier(name).SetTree(r.tree).SetPos(at)
	return &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: append([]parse.Node{function}, args...)}
}

// action returns {{name n}}.
func (r *rewriter) action(at parse.Pos, name string, n int) parse.Node {
	number := &parse.NumberNode{NodeType: parse.NodeNumber, Pos: at, IsInt: true, Int64: int64(n), Text: strconv.Itoa(n)}
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Pos: at, Cmds: []*parse.CommandNode{r.call(at, name, number)}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: at, Pipe: pipe}
}
