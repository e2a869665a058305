import sys

# The empty entry stands for the current folder.
sys.path[:] = filter(None, sys.path)
try:
    from tidewire.__main__ import main
except ImportError as error:
    sys.exit(
        f"error: {sys.executable} has no package tidewire ({error})\n"
        "  try: pip install tidewire, or name another interpreter in the parameter `python`"
    )
sys.exit(main())
