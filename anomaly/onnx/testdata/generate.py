"""Exports models with skl2onnx and records what onnxruntime makes of them.

    generate.py [--wide] ARCHIVE.zip

The archive holds NAME.onnx and NAME.json for each model. All data is synthetic. By default the models are small enough
to commit; --wide writes larger models, such as forests of 100 trees, each with more export options.
"""

import argparse
import copy
import itertools
import json
import warnings
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal, TypeAlias

import numpy as np
import onnx
import onnxruntime
from numpy.typing import NDArray
from onnx import helper, numpy_helper
from skl2onnx import convert_sklearn
from skl2onnx.common.data_types import (
    DoubleTensorType,
    FloatTensorType,
    Int64TensorType,
)
from sklearn import (
    cluster,
    compose,
    cross_decomposition,
    decomposition,
    discriminant_analysis,
    ensemble,
    feature_selection,
    impute,
    linear_model,
    mixture,
    multiclass,
    multioutput,
    naive_bayes,
    neural_network,
    svm,
    tree,
)
from sklearn import preprocessing as pre
from sklearn.base import clone, is_classifier
from sklearn.pipeline import make_pipeline, make_union

Array: TypeAlias = NDArray[Any]
Target = Literal["none", "number", "numbers", "positive", "binary", "classes"]
COLUMNS = 5


@dataclass(frozen=True)
class Case:
    """An estimator and the data that it takes."""

    name: str
    estimator: Any
    target: Target
    missing: bool = False  # the inputs have NaN
    by_column: bool = False  # one input for each column; the last is an integer
    options: dict[str, Any] | None = None  # for the converter of the estimator


@dataclass(frozen=True)
class Export:
    """The options of an export."""

    double: bool
    opset: int | None
    zipmap: bool
    strings: bool

    def __str__(self) -> str:
        flags = [name for name in ("double", "zipmap", "strings") if getattr(self, name)]
        return "-".join([f"opset{self.opset or 'default'}", *flags])


def scaled(estimator: Any) -> Any:
    return make_pipeline(pre.StandardScaler(), estimator)


def transformers() -> Iterator[Case]:
    steps = [
        pre.StandardScaler(),
        pre.MinMaxScaler(clip=True),
        pre.MaxAbsScaler(),
        pre.RobustScaler(),
        pre.Normalizer(),
        pre.Binarizer(threshold=1.0),
        pre.PolynomialFeatures(),
        pre.PowerTransformer(),
        pre.KBinsDiscretizer(3, encode="onehot-dense"),
        decomposition.PCA(3, whiten=True),
        decomposition.TruncatedSVD(2),
        cluster.KMeans(3),
        mixture.GaussianMixture(2),
    ]
    for step in steps:
        yield Case(type(step).__name__, step, "none")
    yield Case("SimpleImputer", impute.SimpleImputer(), "none", missing=True)
    yield Case("FeatureUnion", make_union(decomposition.PCA(2), feature_selection.SelectKBest(k=2)), "binary")


def pipelines(trees: dict[str, int]) -> Iterator[Case]:
    numbers = make_pipeline(impute.SimpleImputer(strategy="median"), pre.StandardScaler())
    columns = compose.make_column_transformer(
        (numbers, [0, 1, 2]), (pre.OneHotEncoder(handle_unknown="ignore"), [4]), (pre.MinMaxScaler(), [3])
    )
    ordinal = compose.make_column_transformer((pre.OrdinalEncoder(), [4]), remainder="passthrough")
    mixed = compose.make_column_transformer((pre.StandardScaler(), [0, 1, 2, 3]), (pre.StandardScaler(), [4]))
    forest = ensemble.RandomForestRegressor(**trees)
    logistic = linear_model.LogisticRegression()
    yield Case("columns-logistic", make_pipeline(columns, logistic), "binary", missing=True, by_column=True)
    yield Case("columns-forest", make_pipeline(columns, forest), "number", missing=True, by_column=True)
    yield Case("columns-ordinal", make_pipeline(ordinal, linear_model.Ridge()), "number", by_column=True)
    yield Case("columns-mixed", make_pipeline(mixed, linear_model.Ridge()), "number", by_column=True)
    yield Case("columns-matrix", make_pipeline(columns, linear_model.Ridge()), "number", missing=True)
    reduced = make_pipeline(numbers, decomposition.PCA(3), linear_model.LinearRegression())
    yield Case("impute-scale-pca-linear", reduced, "number", missing=True)


def predictors(wide: bool) -> Iterator[Case]:
    trees = {"max_depth": 5} if wide else {"n_estimators": 4, "max_depth": 3}
    depth = {} if wide else {"max_depth": 3}
    rounds = {} if wide else {"max_iter": 4, "max_depth": 3}
    layers = {"hidden_layer_sizes": (64, 32) if wide else (6, 4), "max_iter": 60, "learning_rate_init": 0.02}
    yield from pipelines(trees)
    for regressor in [
        linear_model.LinearRegression(),
        linear_model.Lasso(0.1),
        linear_model.BayesianRidge(),
        cross_decomposition.PLSRegression(),
        svm.LinearSVR(),
        tree.DecisionTreeRegressor(**depth),
        ensemble.RandomForestRegressor(**trees),
        ensemble.ExtraTreesRegressor(**trees),
        ensemble.GradientBoostingRegressor(**trees),
        ensemble.VotingRegressor([("a", linear_model.Ridge()), ("b", tree.DecisionTreeRegressor(**depth))]),
        ensemble.BaggingRegressor(tree.DecisionTreeRegressor(**depth), n_estimators=3),
    ]:
        yield Case(type(regressor).__name__, regressor, "number")
    yield Case("HistGradientBoostingRegressor", ensemble.HistGradientBoostingRegressor(**rounds), "number", missing=True)
    yield Case("PoissonRegressor", scaled(linear_model.PoissonRegressor()), "positive")
    yield Case("Ridge-multiple", linear_model.Ridge(), "numbers")
    yield Case("RandomForestRegressor-multiple", ensemble.RandomForestRegressor(**trees), "numbers")
    yield Case("MultiOutputRegressor", multioutput.MultiOutputRegressor(linear_model.Ridge()), "numbers")
    for activation in ("relu", "tanh", "logistic"):
        yield Case(f"MLPRegressor-{activation}", scaled(neural_network.MLPRegressor(activation=activation, **layers)), "number")
    for kernel in ("rbf", "linear", "poly", "sigmoid"):
        yield Case(f"SVR-{kernel}", scaled(svm.SVR(kernel=kernel)), "number")
    yield Case("OneClassSVM", scaled(svm.OneClassSVM()), "none")
    yield Case("OneClassSVM-unscaled", svm.OneClassSVM(nu=0.05), "none")
    yield Case("SGDOneClassSVM", scaled(linear_model.SGDOneClassSVM()), "none")
    isolation = {"max_samples": 128} if wide else {"n_estimators": 3, "max_samples": 16}
    yield Case("IsolationForest", scaled(ensemble.IsolationForest(**isolation)), "none")
    contaminated = ensemble.IsolationForest(contamination=0.05, **isolation)
    yield Case("IsolationForest-samples", contaminated, "none", options={"score_samples": True})
    logistic = scaled(linear_model.LogisticRegression())
    yield Case("LogisticRegression-columns", logistic, "classes", options={"zipmap": "columns"})
    yield Case("GradientBoostingClassifier-raw", ensemble.GradientBoostingClassifier(**trees), "binary", options={"raw_scores": True})

    targets: tuple[Target, ...] = ("binary", "classes")
    for target in targets:
        for classifier in [
            linear_model.LogisticRegression(),
            linear_model.RidgeClassifier(),
            linear_model.SGDClassifier(loss="log_loss"),
            discriminant_analysis.LinearDiscriminantAnalysis(),
            naive_bayes.GaussianNB(),
            svm.SVC(),
            tree.DecisionTreeClassifier(**depth),
            ensemble.RandomForestClassifier(**trees),
            ensemble.ExtraTreesClassifier(**trees),
            ensemble.GradientBoostingClassifier(**trees),
            ensemble.AdaBoostClassifier(n_estimators=3),
            multiclass.OneVsRestClassifier(linear_model.LogisticRegression()),
            neural_network.MLPClassifier(**layers),
        ]:
            yield Case(f"{type(classifier).__name__}-{target}", scaled(classifier), target)
        yield Case(f"LinearSVC-{target}", svm.LinearSVC(), target)
        yield Case(f"SVC-probability-{target}", scaled(svm.SVC(probability=True)), target)
        boosting = ensemble.HistGradientBoostingClassifier(**rounds)
        yield Case(f"HistGradientBoostingClassifier-{target}", boosting, target, missing=True)
    yield Case("AdaBoostRegressor", ensemble.AdaBoostRegressor(n_estimators=50 if wide else 5), "number")


def sample(case: Case, rows: int, spread: float, rng: np.random.Generator) -> tuple[Array, Array | None]:
    """Returns related sensors of different scales, and the target."""
    z = rng.normal(size=(rows, COLUMNS)) * spread
    z[:, 1] += z[:, 0]
    x = (z * [1, 5, 0.1, 30, 1] + [0, 20, 1, 500, 0]).round(3)
    x[:, 4] = rng.integers(1, 4, rows)
    y = z[:, 0] + np.sin(z[:, 1]) + z[:, 2] * z[:, 3] / 2 + rng.normal(size=rows) / 3
    if case.missing:
        x[:, :3][rng.random((rows, 3)) < 0.15] = np.nan
    targets = {
        "number": 60 + 25 * y,
        "numbers": np.c_[y, 10 * z[:, 3]],
        "positive": np.exp(y / 2),
        "binary": (y > 0.3).astype(np.int64),
        "classes": np.array([2, 5, 7])[np.digitize(y, [-0.7, 0.7])],
    }
    return x, targets.get(case.target)


def export(case: Case, estimator: Any, options: Export) -> onnx.ModelProto:
    tensor = DoubleTensorType if options.double else FloatTensorType
    inputs = [("X", tensor([None, COLUMNS]))]
    if case.by_column:
        inputs = [(f"sensor{j}", tensor([None, 1])) for j in range(COLUMNS - 1)] + [("mode", Int64TensorType([None, 1]))]
    opset = options.opset and {"": options.opset, "ai.onnx.ml": 2}
    if "IsolationForest" in case.name:
        opset = {"": options.opset or 17, "ai.onnx.ml": 3}
    if case.name == "AdaBoostRegressor" and options.opset == 9:
        raise ValueError("before opset 11, the cumulative sum is exported as an RNN")
    has_zipmap = is_classifier(estimator) and not isinstance(estimator, svm.LinearSVC)
    zipmap = {"zipmap": False} if has_zipmap and not options.zipmap else None
    model: onnx.ModelProto = convert_sklearn(estimator, case.name, inputs, target_opset=opset, options=case.options or zipmap)
    return model


def record(model: onnx.ModelProto, x: Array) -> dict[str, Any]:
    """Runs the model in onnxruntime. Numbers are written as text, because JSON has no NaN."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 4
    untyped = copy.deepcopy(model)
    for output in untyped.graph.output:
        output.ClearField("type")  # skl2onnx declares double for trees, which return float
    session = onnxruntime.InferenceSession(untyped.SerializeToString(), options)
    types = {"tensor(float)": np.float32, "tensor(double)": np.float64, "tensor(int64)": np.int64}
    inputs = session.get_inputs()
    parts = np.split(x, len(inputs), axis=1)
    outputs = []
    for value in session.run(None, {i.name: part.astype(types[i.type]) for i, part in zip(inputs, parts, strict=True)}):
        table = value
        if isinstance(value, list):  # a map for each row, or a matrix for each target
            table = np.array([list(row.values()) for row in value]) if isinstance(value[0], dict) else np.hstack(value)
        outputs.append(table.reshape(len(x), -1).tolist())
    results = [[str(int(v) if isinstance(v, bool) else v) for part in row for v in part] for row in zip(*outputs, strict=True)]
    return {"rows": [[str(v) for v in row] for row in x.tolist()], "results": results}


def pipeline_models(wide: bool) -> Iterator[tuple[str, onnx.ModelProto, dict[str, Any]]]:
    for index, case in enumerate([*transformers(), *predictors(wide)]):
        rng = np.random.default_rng(index)
        np.random.seed(index)  # the estimators draw from it
        x, y = sample(case, 600 if wide else 60, 1, rng)
        rows = sample(case, 200 if wide else 12, 1.5, rng)[0]
        flags = [False, True] if is_classifier(case.estimator) else [False]
        variants = [Export(*v) for v in itertools.product([False, True], [None, 9, 12, 15], flags, flags)]
        others = [variants[((index + k) * 7 + 5) % len(variants)] for k in range(3 if wide else 1)]
        variants = list(dict.fromkeys([Export(False, None, is_classifier(case.estimator), False), *others]))
        fitted: dict[bool, Any] = {}
        written, reason = 0, ""
        for options in variants:
            if options.strings not in fitted:
                names = np.array(["ok", "worn", "worn", "", "", "ok", "", "broken"])
                fitted[options.strings] = clone(case.estimator).fit(x, names[y] if options.strings and y is not None else y)
            try:
                model = export(case, fitted[options.strings], options)
                expected = record(model, rows)
            except Exception as error:  # noqa: BLE001 (skl2onnx and onnxruntime lack many combinations)
                reason = " ".join(str(error).split())[:160]
                continue
            written += 1
            yield f"{case.name}/{options}", model, expected
        if not written:
            raise RuntimeError(f"{case.name}: {reason}")
        print(f"{case.name}: {written} of {len(variants)} exports" + ("" if written == len(variants) else f"; {reason}"))


def operator_models() -> Iterator[tuple[str, onnx.ModelProto, dict[str, Any]]]:
    """Yields graphs for operators and attributes that few converters use. The input x has 6 columns."""

    def node(operator: str, inputs: str, output: str = "y", **attributes: Any) -> onnx.NodeProto:
        domain = "ai.onnx.ml" if onnx.defs.has(operator, "ai.onnx.ml") else ""
        return helper.make_node(operator, inputs.split(","), output.split(","), domain=domain, **attributes)

    rng = np.random.default_rng(0)
    constants = {
        "row": rng.normal(size=6).astype(np.float32),
        "matrix": rng.normal(size=(6, 6)).astype(np.float32),
        "half": np.float32(0.5),
        "cube": np.array([0, 2, -1]),
        "picks": np.array([[-1, 0], [2, 2]]),
        **{name: np.array([v]) for name, v in {"one": 1, "four": 4, "back": -2, "far": -(2**63)}.items()},
    }
    cube, positive = node("Reshape", "x,cube", "c"), node("Abs", "x", "p")
    flags = [node("GreaterOrEqual", "x,half", "a"), node("LessOrEqual", "x,row", "b")]
    unary = ["Ceil", "Cos", "Erf", "Exp", "Floor", "Neg", "Reciprocal", "Relu", "Round", "Sigmoid", "Sign", "Sin", "Tanh"]
    reductions = ["L1", "L2", "LogSumExp", "Max", "Mean", "Min", "Prod", "SumSquare"]
    graphs: dict[str, tuple[int, list[onnx.NodeProto]]] = {
        **{op: (13, [node(op, "x")]) for op in unary},
        **{op: (13, [node(op, "x,row,half")]) for op in ("Max", "Min", "Sum")},
        **{op: (13, [positive, node(op, "p")]) for op in ("Log", "Sqrt")},
        **{op: (16, [*flags, node(op, "a,b", "f"), node("Not", "f", "n"), node("Where", "n,x,row")]) for op in ("And", "Or")},
        **{f"Reduce{op}": (13, [cube, node(f"Reduce{op}", "c", axes=[1], keepdims=0)]) for op in reductions},
        **{f"Softmax{opset}": (opset, [cube, node("Softmax", "c", axis=1)]) for opset in (11, 13)},
        **{f"Normalizer{norm}": (13, [node("Normalizer", "x", norm=norm)]) for norm in ("MAX", "L1", "L2")},
        **{op: (20, [node(op, "x")]) for op in ("Elu", "Gelu", "LeakyRelu", "Softplus")},
        **{f"{op}Alpha": (20, [node(op, "x", alpha=0.3)]) for op in ("Elu", "LeakyRelu")},
        "GeluTanh": (20, [node("Gelu", "x", approximate="tanh")]),
        "BatchNormalization": (15, [node("Exp", "row", "v"), node("Cos", "row", "s"), node("BatchNormalization", "x,s,v,row,v")]),
        "LayerNormalization": (17, [node("Cos", "row", "b"), node("LayerNormalization", "x,row,b", epsilon=0.01)]),
        "LayerNormalizationUnbiased": (17, [node("LayerNormalization", "x,row")]),
        "ArgMin": (13, [node("Round", "x", "r"), node("ArgMin", "r", "i", axis=-1, select_last_index=1), node("Cast", "i", to=1)]),
        "Clip6": (9, [node("Clip", "x", min=-0.5, max=1.0)]),
        "Clip11": (13, [node("Clip", "x,,half")]),
        "Constant": (13, [node("Constant", "", "k", value_floats=[1.0, 2, 3, 4, 5, 6]), node("Mul", "x,k")]),
        "ConstantOfShape": (13, [node("Shape", "x", "s"), node("ConstantOfShape", "s", "k"), node("Mean", "x,k")]),
        "Flatten": (13, [cube, node("Transpose", "c", "t", perm=[0, 2, 1]), node("Flatten", "t")]),
        "Gather": (13, [node("Gather", "x,picks", axis=1)]),
        "Gemm": (13, [node("Transpose", "x", "t"), node("Gemm", "t,matrix,row", alpha=0.5, beta=2.0, transA=1, transB=1)]),
        "IsNaN": (13, [node("Sqrt", "x", "r"), node("IsNaN", "r", "n"), node("Where", "n,x,r")]),
        "LpNormalization": (13, [cube, node("LpNormalization", "c", axis=1)]),
        "MatMul": (13, [node("MatMul", "x,row")]),
        "Slice1": (9, [node("Slice", "x", starts=[1], ends=[-2], axes=[1])]),
        "Slice10": (13, [node("Slice", "x,four,far,one,back")]),
        "Squeeze1": (11, [node("Unsqueeze", "x", "u", axes=[1, -1]), node("Squeeze", "u", axes=[1])]),
        "Squeeze13": (13, [node("Unsqueeze", "x,one", "u"), node("Squeeze", "u,one")]),
        "FeatureVectorizer": (13, [positive, node("FeatureVectorizer", "x,p", inputdimensions=[6, 6])]),
        "SequenceConstruct": (13, [positive, node("SequenceConstruct", "x,p")]),
    }
    x = rng.normal(size=(5, 6)).round(2)
    for name, (opset, nodes) in graphs.items():
        for n in nodes:
            if n.op_type == "Constant":
                del n.input[:]
        used = [numpy_helper.from_array(np.asarray(v), k) for k, v in constants.items() if any(k in n.input for n in nodes)]
        inputs, outputs = [helper.make_tensor_value_info("x", 1, [None, 6])], [helper.make_tensor_value_info("y", 1, None)]
        opsets = [helper.make_opsetid("", opset), helper.make_opsetid("ai.onnx.ml", 1)]
        model = helper.make_model(helper.make_graph(nodes, name, inputs, outputs, used), opset_imports=opsets, ir_version=8)
        yield f"operators/{name}", model, record(model, x)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--wide", action="store_true")
    parser.add_argument("archive")
    arguments = parser.parse_args()
    warnings.simplefilter("ignore")
    with zipfile.ZipFile(arguments.archive, "w") as archive:
        for name, model, expected in itertools.chain(operator_models(), pipeline_models(arguments.wide)):
            for suffix, data in ((".onnx", model.SerializeToString()), (".json", json.dumps(expected).encode())):
                archive.writestr(zipfile.ZipInfo(name + suffix), data, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    main()
