"""``hearsay cluster``: run a cluster by hand."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.completion import complete_bug
from hearsay.cli.arguments.help import BUILT_IN_CLUSTER
from hearsay.cli.arguments.options import JsonOption, typed_options
from hearsay.options.system_table import BUILT_IN, check_nodes

app = typer.Typer(help="Run a cluster by hand.", rich_markup_mode=None)
parent = typer.Typer(rich_markup_mode=None)
parent.add_typer(app, name="cluster", rich_help_panel=BUILT_IN_CLUSTER)

ClusterConfiguration = Annotated[
    Path | None,
    typer.Option(
        help="Configuration file of the cluster; default: cluster-configuration.json in --data, "
        "or in the current directory.",
        metavar="FILE",
    ),
]
ClusterData = Annotated[
    Path, typer.Option(help="Directory for the cluster's data and logs.", metavar="DIR")
]
Rebuild = Annotated[
    bool, typer.Option("--rebuild", help="Restore a node's lost or damaged data from other nodes.")
]
CLUSTER_DATA = Path("cluster-data")


@app.command("up")
def cluster_up(
    context: typer.Context,
    nodes: Annotated[int, typer.Option(help="Number of nodes, 1 to 9.", metavar="N")] = 3,
    configuration: Annotated[
        Path | None,
        typer.Option(
            help="Run the cluster that this cluster-configuration.json describes.", metavar="FILE"
        ),
    ] = None,
    gateway_port: Annotated[
        int,
        typer.Option(
            help="Port of the gateway on 127.0.0.1; 0 chooses a free one.", metavar="PORT"
        ),
    ] = 8000,
    data: ClusterData = CLUSTER_DATA,
    bug: Annotated[
        str | None,
        typer.Option(
            help="Run nodes with this deliberate bug ('hearsay run --bug list').",
            autocompletion=complete_bug,
        ),
    ] = None,
    rebuild: Rebuild = False,
) -> None:
    """Start a cluster and its HTTP gateway; Ctrl-C stops both."""
    from hearsay.built_in_cluster.cli.up import up

    for flag in ("--nodes", "--gateway-port"):
        if configuration is not None and flag in typed_options(context):
            raise BadOption(flag, "the file of --configuration decides that; leave one out")
    check_nodes(BUILT_IN, nodes)
    raise typer.Exit(up(nodes, configuration, gateway_port, data, bug, rebuild=rebuild))


@app.command("node")
def cluster_node(
    name: Annotated[
        str, typer.Argument(help="Name of the node in the configuration file.", metavar="NODE")
    ],
    configuration: ClusterConfiguration = None,
    data: ClusterData = CLUSTER_DATA,
    rebuild: Rebuild = False,
) -> None:
    """Start one node of a cluster; Ctrl-C stops it."""
    from hearsay.built_in_cluster.cli.up import run_node

    raise typer.Exit(run_node(name, configuration, data, rebuild=rebuild))


@app.command("gateway")
def cluster_gateway(
    configuration: ClusterConfiguration = None, data: ClusterData = CLUSTER_DATA
) -> None:
    """Start the HTTP gateway of a cluster; Ctrl-C stops it."""
    from hearsay.built_in_cluster.cli.up import run_gateway

    raise typer.Exit(run_gateway(configuration, data))


@app.command("status")
def cluster_status(
    data: ClusterData = CLUSTER_DATA,
    configuration: ClusterConfiguration = None,
    watch: Annotated[bool, typer.Option("--watch", help="Update the table until Ctrl-C.")] = False,
    json: JsonOption = False,
) -> None:
    """Show role, term, log and lag of every node.

    Exit code 4 means that no node answered.
    """
    from hearsay.built_in_cluster.cli.status import status

    raise typer.Exit(status(data, configuration, watch=watch, as_json=json))
