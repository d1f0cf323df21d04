"""The advice for an app whose persistent volume is lost, which Marathon and the toolkit both give."""

from __future__ import annotations


def advise_on_lost_volume(app: str, instance: str = "", *, is_given_up: bool = True) -> str:
    """Return the ways to get an app's missing data back, the least destructive first. All messages use this order.

    Once the volume `is_given_up`, the instance is held, and no longer takes the volume back if its host returns.
    """
    if is_given_up:
        rescue, options = "if its disk or the trash still has the data, use `mesosctl volume import`", ""
    else:
        rescue = "bring its host or disk back, or look for it in the trash with `mesosctl volume list`"
        options = " --replace-volume --accept lost-volumes"
    return (
        f"{rescue}. Otherwise, or if those data are older, restore a backup: "
        f"`mesosctl restore FILE --app {app}{options}`. "
        f"As a last resort, start it without data: `mesosctl volume start-empty {instance or app}`"
    )
